name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

jobs:
  all:
    runs-on: ubuntu-latest
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-node@v5
        with:
          node-version: 20.19 # the oldest supported version
      # Runs as root, because it installs etcd and partitions networks.
      - run: sudo env "PATH=$PATH" .ci/run
