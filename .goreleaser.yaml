# Run `make release`, which prepares .cache/release and sets the variables used here.
# See docs/design/releasing.md.
version: 2
project_name: holdfast

# Snapshot mode needs no Git tag and publishes nothing.
snapshot:
  version_template: "{{ .Env.RELEASE_VERSION }}"
release:
  disable: true

builds:
  - &build
    id: holdfast
    binary: holdfast
    dir: server
    main: ./cmd/holdfast
    env: [CGO_ENABLED=0]
    goos: [linux, darwin]
    goarch: [amd64, arm64]
    ldflags: ["{{ .Env.RELEASE_LDFLAGS }}"]
  - <<: *build
    id: conformance
    binary: holdfast-conformance
    dir: conformance
    main: ./cmd/holdfast-conformance

archives:
  - id: holdfast
    ids: [holdfast]
    builds_info: &executable {owner: root, group: root, mode: 0755, mtime: "{{ .Env.RELEASE_DATE }}"}
    files:
      - src: LICENSE
        info: &file {owner: root, group: root, mode: 0644, mtime: "{{ .Env.RELEASE_DATE }}"}
      - {src: .cache/release/THIRD_PARTY_NOTICES, strip_parent: true, info: *file}
      - {src: .cache/release/man/*, dst: man/man1, strip_parent: true, info: *file}
      - {src: .cache/release/completions/*, dst: completions, strip_parent: true, info: *file}
      - {src: server/deploy/packages/holdfast.*, dst: examples, strip_parent: true, info: *file}
  - id: conformance
    ids: [conformance]
    name_template: "holdfast-conformance_{{ .Version }}_{{ .Os }}_{{ .Arch }}"
    builds_info: *executable
    files:
      - {src: LICENSE, info: *file}
      - {src: .cache/release/THIRD_PARTY_NOTICES, strip_parent: true, info: *file}
      - {src: "conformance/{README,PROTOCOL,CASES}.md", strip_parent: true, info: *file}

nfpms:
  - ids: [holdfast]
    formats: [deb, rpm]
    description: |-
      Distributed lock service
      The Holdfast server, command-line client and web console.
    maintainer: Holdfast maintainers
    license: Apache-2.0
    section: net
    priority: optional
    mtime: "{{ .Env.RELEASE_DATE }}"
    umask: 0022
    recommends: [ca-certificates]
    deb:
      predepends: [passwd]
    overrides:
      rpm:
        dependencies: [/usr/sbin/useradd]
    scripts:
      preinstall: server/deploy/packages/scripts/preinstall.sh
      postinstall: server/deploy/packages/scripts/reload.sh
      preremove: server/deploy/packages/scripts/preremove.sh
      postremove: server/deploy/packages/scripts/reload.sh
    contents:
      - {dst: /etc/holdfast, type: dir, file_info: {mode: 0755}}
      - src: server/deploy/packages/holdfast.yaml
        dst: /etc/holdfast/holdfast.yaml
        type: config|noreplace
        file_info: {group: holdfast, mode: 0640}
      - {dst: /var/lib/holdfast, type: dir, file_info: {owner: holdfast, group: holdfast, mode: 0700}}
      - src: server/deploy/packages/holdfast.service
        dst: /usr/lib/systemd/system/holdfast.service
        file_info: &readable {mode: 0644}
      - {src: .cache/release/man/*, dst: /usr/share/man/man1/, file_info: *readable}
      - {src: .cache/release/completions/holdfast.bash, dst: /usr/share/bash-completion/completions/holdfast, file_info: *readable}
      - {src: .cache/release/completions/holdfast.fish, dst: /usr/share/fish/vendor_completions.d/, file_info: *readable}
      - {src: .cache/release/completions/_holdfast, dst: /usr/share/zsh/vendor-completions/, packager: deb, file_info: *readable}
      - {src: .cache/release/completions/_holdfast, dst: /usr/share/zsh/site-functions/, packager: rpm, file_info: *readable}
      - {src: LICENSE, dst: /usr/share/doc/holdfast/copyright, packager: deb, file_info: *readable}
      - {dst: /usr/share/licenses/holdfast, type: dir, file_info: {mode: 0755}}
      - {src: LICENSE, dst: /usr/share/licenses/holdfast/, file_info: *readable}
      - {src: .cache/release/THIRD_PARTY_NOTICES, dst: /usr/share/licenses/holdfast/, file_info: *readable}

sboms:
  - id: go
    artifacts: archive
    documents: ["{{ .ArtifactName }}.spdx.json"]
    args: [$artifact, --output, spdx-json=$document]
    env: [SYFT_CHECK_FOR_APP_UPDATE=false]
  # A scan of the binary does not find the JavaScript that it embeds.
  - id: console
    artifacts: any
    documents: ["holdfast-console_{{ .Version }}.spdx.json"]
    args: ["file:../server/console/package-lock.json", --source-name, holdfast-console, --output, spdx-json=$document]
    env: [SYFT_CHECK_FOR_APP_UPDATE=false]

checksum:
  name_template: checksums.txt
  extra_files:
    - glob: .cache/release/sdk-{{ .Version }}/*
    - glob: .cache/release/operator-{{ .Version }}/*
