# GoReleaser configuration for "make dist", which sets VERSION and MAINTAINER and generates bin/share.
# Paths are relative to the root of the repository. Nothing is published.
version: 2
project_name: holdfast

snapshot:
  version_template: "{{ .Env.VERSION }}"

builds:
  - main: ./cmd/holdfast
    env: [CGO_ENABLED=0]
    goos: [linux, darwin]
    goarch: [amd64, arm64]
    flags: [-trimpath, -buildvcs=auto]
    ldflags: [-s -w]

archives:
  - formats: [tar.gz]
    wrap_in_directory: true
    files:
      - LICENSE
      - "*.md"
      - docs
      - deploy
      - {src: bin/share, dst: share}

nfpms:
  - formats: [deb, rpm]
    file_name_template: "{{ .ProjectName }}_{{ .Version }}_{{ .Arch }}"
    maintainer: "{{ .Env.MAINTAINER }}"
    license: Apache-2.0
    section: database
    priority: optional
    description: |-
      replicated key-value store for coordinating distributed systems
      Holdfast provides locks, leader election and service configuration through
      the etcd v2 and v3 APIs. This package contains the server and the client.
    recommends: [ca-certificates]
    contents:
      - {src: deploy/holdfast.service, dst: /usr/lib/systemd/system/holdfast.service, file_info: &public {mode: 0644}}
      # Both files may contain keys. systemd reads the environment file as root.
      - {dst: /etc/holdfast, type: dir, file_info: {mode: 0755}}
      - {src: .ci/package/holdfast.yaml, dst: /etc/holdfast/holdfast.yaml, type: config|noreplace, file_info: {mode: 0640, group: holdfast}}
      - {src: .ci/package/holdfast.env, dst: /etc/holdfast/holdfast.env, type: config|noreplace, file_info: {mode: 0600}}
      - {src: bin/share/man/man1/*, dst: /usr/share/man/man1, file_info: *public}
      - {src: bin/share/completions/holdfast.bash, dst: /usr/share/bash-completion/completions/holdfast, file_info: *public}
      - {src: bin/share/completions/holdfast.fish, dst: /usr/share/fish/vendor_completions.d/holdfast.fish, file_info: *public}
      - {src: bin/share/completions/holdfast.zsh, dst: /usr/share/zsh/vendor-completions/_holdfast, file_info: *public, packager: deb}
      - {src: bin/share/completions/holdfast.zsh, dst: /usr/share/zsh/site-functions/_holdfast, file_info: *public, packager: rpm}
      # Error messages refer to these pages, and the pages link to deploy/.
      - {dst: /usr/share/doc/holdfast, type: dir, file_info: {mode: 0755}}
      - {src: docs, dst: /usr/share/doc/holdfast/docs, type: tree}
      - {src: deploy, dst: /usr/share/doc/holdfast/deploy, type: tree}
      - {src: "*.md", dst: /usr/share/doc/holdfast, file_info: *public}
      - {src: LICENSE, dst: /usr/share/doc/holdfast/copyright, file_info: *public, packager: deb}
      - {src: LICENSE, dst: /usr/share/licenses/holdfast/LICENSE, type: license, file_info: *public, packager: rpm}
    scripts:
      preinstall: .ci/package/preinstall
      postinstall: .ci/package/postinstall
      preremove: .ci/package/preremove
      postremove: .ci/package/postremove
    deb:
      predepends: [passwd]
    overrides:
      rpm:
        dependencies: [shadow-utils]

sboms:
  - artifacts: archive
    env: [SYFT_CHECK_FOR_APP_UPDATE=false]
    args: [$artifact, --output, spdx-json=$document]

checksum:
  name_template: SHA256SUMS

changelog:
  disable: true
