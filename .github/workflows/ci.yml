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
          ${{ fromJSON(github.event_name != 'schedule' && '["quick", "checked", "asan", "tsan", "lint"]' || '["check",
          "test all", "sanitize asan", "sanitize fuzz", "sanitize tsan",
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
      - uses: actions/setup-go@v6
        with:
          go-version-file: interop/clients/go/go.mod
          cache: false
      - name: Install the other toolchains
        run: |
          micromamba create -qy -p /opt/tools -c conda-forge python=3.15 cmake=4.4 openjdk=25 maven=3.10 nodejs=26
          micromamba create -qy -p /opt/gcc -c conda-forge gxx_impl_linux-64=16
          mkdir /opt/bin
          for name in python3 cmake ctest cpack java javac keytool mvn node npm; do
            printf '#!/bin/sh\nexec /opt/tools/bin/%s "$@"\n' "$name" >"/opt/bin/$name"
          done
          # The compiler uses Debian's headers and libraries, and programs find its C++ library.
          for name in gcc cc g++ c++; do
            printf '#!/bin/sh\nexec /opt/gcc/bin/x86_64-conda-linux-gnu-%s --sysroot=/ "$@"\n' "$name" >"/opt/bin/$name"
          done
          chmod +x /opt/bin/*
          ln -s /opt/gcc/bin/x86_64-conda-linux-gnu-gcov /opt/bin/gcov
          apt-get install -y -qq --no-install-recommends g++
          echo /opt/gcc/lib >/etc/ld.so.conf.d/00-gcc.conf && ldconfig
          echo /opt/bin >>"$GITHUB_PATH"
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
