name: CI

on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: '17 3 * * 0'

permissions:
  contents: read

jobs:
  run:
    name: ${{ matrix.part }}
    runs-on: ubuntu-latest
    container:
      image: debian:12
      options: --init
    strategy:
      fail-fast: false
      matrix:
        part: >-
          ${{ fromJSON(github.event_name != 'schedule' && '["short", "rest", "asan", "tsan", "lint"]' || '["check",
          "soak properties", "soak brokers", "soak chaos", "soak mutants", "soak builds"]') }}
    steps:
      - run: |
          apt-get update -qq
          apt-get install -y -qq --no-install-recommends bzip2 ca-certificates curl git zstd
          git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - uses: actions/checkout@v4
      - uses: mamba-org/setup-micromamba@v2
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
      - uses: actions/cache@v4
        with:
          path: |
            ~/.cache/ccache
            ~/.cache/sluice/clang-tidy
          key: ${{ matrix.part }}-${{ github.sha }}
          restore-keys: ${{ matrix.part }}-
      - run: ${{ github.event_name == 'schedule' && './dev' || 'bash .ci/run' }} ${{ matrix.part }}
      - uses: actions/upload-artifact@v4
        if: always()
        with:
          name: junit-${{ matrix.part }}
          path: build/*/junit.xml
          if-no-files-found: ignore
