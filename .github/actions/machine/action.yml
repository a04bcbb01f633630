name: Prepare the machine
description: Installs Go and micromamba, and restores the pinned tools and Go's caches.
runs:
  using: composite
  steps:
    - uses: actions/setup-go@v6
      with:
        go-version: "1.27"
        check-latest: true
        cache: false
    - uses: mamba-org/setup-micromamba@v2
      with:
        init-shell: none
    # The tests run as root, so the workflows hand this directory back before it is saved.
    - shell: bash
      run: |
        {
          echo XDG_CACHE_HOME=/var/tmp/cache
          echo GOMODCACHE=/var/tmp/cache/modules
        } >>"$GITHUB_ENV"
        sudo git config --system --add safe.directory "$GITHUB_WORKSPACE"
    - uses: actions/cache@v4
      with:
        path: |
          /var/tmp/cache/go-build
          /var/tmp/cache/modules
          /var/tmp/cache/staticcheck
          /var/tmp/cache/twok/*
          !/var/tmp/cache/twok/steps
        key: tools-${{ runner.arch }}-${{ hashFiles('**/go.sum') }}
