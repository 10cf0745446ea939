# Archives, checksums, and deb and rpm packages of walctl and tidemark. docs/install.md has the command.
# The files take their version from git. On the commit of a tagged release, write --skip=publish in place
# of --snapshot. Their names then have exactly that version.
version: 2
project_name: tidemark

git:
  ignore_tags: ["*/*"] # those of the nested modules

before:
  hooks:
    - bash .ci/notices notices/all cmd/walctl service/cmd/tidemark
    - bash .ci/notices notices/walctl cmd/walctl
    - bash .ci/notices notices/tidemark service/cmd/tidemark
    - bash -c "mkdir -p man && go run -C cmd/walctl -tags nos3 . man >man/walctl.1"

builds:
  - &program
    id: walctl
    binary: walctl
    dir: cmd/walctl
    main: .
    env: [CGO_ENABLED=0]
    flags: [-trimpath, -buildvcs=true] # the go command derives the module's version from git
    ldflags: [-s -w]
    mod_timestamp: "{{ .CommitTimestamp }}"
    targets: [linux_amd64, linux_arm64, darwin_amd64, darwin_arm64, windows_amd64]
  - <<: *program
    id: tidemark
    binary: tidemark
    dir: service
    main: ./cmd/tidemark

archives:
  - files: [LICENSE, {src: notices/all, dst: THIRD-PARTY-NOTICES}, README.md, CHANGELOG.md, docs]
    format_overrides:
      - goos: windows
        formats: [zip]

checksum:
  name_template: checksums.txt

# Two packages, since a program that embeds the log needs only walctl.
nfpms:
  - &package
    id: walctl
    package_name: walctl
    ids: [walctl]
    description: Verifies, repairs and copies Tidemark write-ahead logs
    homepage: https://github.com/tidemark/tidemark
    maintainer: The Tidemark authors
    license: MIT
    section: database
    formats: [deb, rpm]
    contents:
      - {src: LICENSE, dst: /usr/share/doc/walctl/copyright}
      - {src: notices/walctl, dst: /usr/share/doc/walctl/THIRD-PARTY-NOTICES}
      - {src: man/walctl.1, dst: /usr/share/man/man1/walctl.1}
  - <<: *package
    id: tidemark
    package_name: tidemark
    ids: [tidemark]
    description: Commit log server for gRPC, HTTP and Kafka clients
    contents:
      - {src: LICENSE, dst: /usr/share/doc/tidemark/copyright}
      - {src: notices/tidemark, dst: /usr/share/doc/tidemark/THIRD-PARTY-NOTICES}
      - {src: service/deploy/systemd/tidemark.service, dst: /usr/lib/systemd/system/tidemark.service}
      - {src: service/deploy/systemd/config.json, dst: /etc/tidemark/config.json, type: config|noreplace}
    scripts:
      postinstall: service/deploy/systemd/postinstall.sh
      preremove: service/deploy/systemd/preremove.sh
    overrides: # the scripts call useradd and getent, and the unit calls kill. Each Debian has sh and getent
      deb: {dependencies: [passwd, procps]}
      rpm: {dependencies: [/bin/sh, /usr/bin/getent, /usr/bin/kill, /usr/sbin/useradd]}

changelog:
  disable: true # CHANGELOG.md has it
