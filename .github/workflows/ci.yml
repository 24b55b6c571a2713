name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

jobs:
  ci:
    runs-on: ubuntu-latest
    timeout-minutes: 40
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-node@v5
        with:
          node-version: 26
      # Runs as root, because it installs etcd and PostgreSQL.
      - run: sudo env "PATH=$PATH" .ci/run

  verify:
    runs-on: ubuntu-latest
    timeout-minutes: 60
    strategy:
      fail-fast: false
      matrix:
        part:
          - without-etcd
          - site
          - dashboard
          - etcd-versions
          - interop
          - released
          - migration
          - proxies
          - runtimes
          - windows
          - deploy
          - drill
          - bench
          - chaos-rig
          - queue-format-2
          - full-size
          - simulation
          - mutants
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # the part `released` builds an earlier commit
      - uses: actions/setup-node@v5
        with:
          node-version: 26
      - uses: mamba-org/setup-micromamba@v2 # installs Node for Windows, and actionlint
        if: matrix.part == 'windows' || matrix.part == 'deploy'
      # Runs as root, because parts install programs and partition networks.
      - run: sudo env "PATH=$PATH" CI=true sh -c 'npm ci && npm run verify -- ${{ matrix.part }}'

  readme:
    runs-on: ${{ matrix.os }}
    timeout-minutes: 40
    strategy:
      fail-fast: false
      matrix:
        os: [windows-latest, macos-latest]
    env:
      CI: 'false' # as on a developer's machine, where the tests do not require etcd
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-node@v5
        with:
          node-version: 26
      - run: npm ci && npm run demo
      - run: npm ci && npm test
