# Runs the same targets as a developer does. Hosts of the tests are containers with systemd, so the
# tests need root.
name: CI

on:
  push:
    branches: [main]
  pull_request:
  # `make test-soak`
  schedule:
    - cron: '17 2 * * 6'

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.event_name }}-${{ github.ref }}
  cancel-in-progress: true

jobs:
  lint:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v7
      - run: rustup toolchain install stable --profile minimal --component clippy,rustfmt
      - uses: actions/setup-node@v7
        with: {node-version: 26}
      - run: sudo --preserve-env=PATH,HOME make lint

  build:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    outputs:
      runs: ${{ steps.runs.outputs.runs }}
    steps:
      - uses: actions/checkout@v7
        # The area `earlier` builds released commits.
        with: {fetch-depth: 0, persist-credentials: false}
      - run: rustup toolchain install stable --profile minimal
      - run: sudo --preserve-env=PATH,HOME setup/runner/prebuilt "$RUNNER_TEMP/built.tar.zst"
      - uses: actions/upload-artifact@v7
        with: {name: built, path: '${{ runner.temp }}/built.tar.zst', compression-level: 0, retention-days: 1}
      - id: runs
        env:
          KIND: ${{ github.event_name == 'schedule' && 'soak' || 'full' }}
        run: echo "runs=$(setup/runner/areas "$KIND" | jq --null-input --raw-input --compact-output '[inputs]')" >>"$GITHUB_OUTPUT"

  test:
    needs: build
    strategy:
      fail-fast: false
      matrix:
        run: ${{ fromJSON(needs.build.outputs.runs) }}
    runs-on: ubuntu-24.04
    # `platforms` and `earlier` first build further programs.
    timeout-minutes: 120
    steps:
      - uses: actions/download-artifact@v8
        with: {name: built, path: '${{ runner.temp }}'}
      - run: rustup toolchain install stable --profile minimal
      - run: sudo tar --extract --absolute-names --file "$RUNNER_TEMP/built.tar.zst"
      - env:
          RUN: ${{ matrix.run }}
        run: sudo --preserve-env=PATH,HOME make "test-$RUN"

  # The engine that `install: auto` gives a new server, on the hosts and on the operator's side.
  newest-engine:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v7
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
      - uses: actions/checkout@v7
        # Cargo cannot fetch from a shallow clone.
        with: {fetch-depth: 0}
      - run: rustup toolchain install stable --profile minimal
      - run: sudo --preserve-env=PATH,HOME make test-install

  # These runners have no Docker Engine.
  macos:
    runs-on: macos-15
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v7
      - run: rustup toolchain install stable --profile minimal
      - run: brew install shellcheck
      - run: make build
      - run: setup/install-files target/debug/hoist "$RUNNER_TEMP/prefix"
      - run: ulimit -S -n 10240 && cargo test --locked --no-fail-fast
