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
        # The area `earlier` builds released commits.
        with: {fetch-depth: 0}
      - run: rustup toolchain install stable --profile minimal
      - run: sudo --preserve-env=PATH,HOME make ${{ github.event_name == 'push' && 'test-full' || 'test' }}

  # The engine that `install: auto` gives a new server, on the hosts and on the operator's side.
  newest-engine:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v4
      - run: rustup toolchain install stable --profile minimal
      - name: Download Docker's newest release
        run: |
          archives=https://download.docker.com/linux/static/stable/x86_64
          newest=$(curl -fsSL "$archives/" | grep -oE 'docker-[0-9.]+\.tgz' | sort -uV | tail -n 1)
          curl -fsSL "$archives/$newest" | tar --extract --gzip --directory "$RUNNER_TEMP"
      - run: sudo systemctl stop docker.socket docker.service containerd.service
      - run: >-
          sudo --preserve-env=PATH,HOME make test
          HOSTS_DOCKER="$RUNNER_TEMP/docker" OPERATOR_DOCKER="$RUNNER_TEMP/docker"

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
