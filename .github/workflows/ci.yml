# Runs the same targets as a developer does. Hosts of the tests are containers with systemd, so the
# tests need root.
name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: true

jobs:
  lint:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v4
      - run: rustup toolchain install stable --profile minimal --component clippy,rustfmt
      - run: sudo --preserve-env=PATH,HOME make lint

  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 300
    steps:
      - uses: actions/checkout@v4
      - run: rustup toolchain install stable --profile minimal
      - run: sudo --preserve-env=PATH,HOME make ${{ github.event_name == 'push' && 'test-full' || 'test' }}

  install:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v4
      - run: rustup toolchain install stable --profile minimal
      - run: sudo --preserve-env=PATH,HOME make test-install

  # These runners have no Docker Engine.
  macos:
    runs-on: macos-15
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v4
      - run: rustup toolchain install stable --profile minimal
      - run: brew install shellcheck
      - run: make build
      - run: setup/install-files target/debug/hoist "$RUNNER_TEMP/prefix"
      - run: ulimit -S -n 10240 && cargo test --locked --no-fail-fast
