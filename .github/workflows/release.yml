# Builds the files of a release for all processors, signs them, and publishes them as GitHub Pages. Also pushes the image.
# docs/design/release.md has the set-up.
name: Release

on:
  push:
    tags: ["*"]

permissions:
  contents: read

jobs:
  tests:
    uses: ./.github/workflows/ci.yml

  check:
    uses: ./.github/workflows/nightly.yml
    with:
      without: search

  # This job runs the build scripts of other people's crates, so it does not get the key.
  build:
    runs-on: ubuntu-latest
    # The build creates namespaces and clean roots.
    container:
      image: rust:1.95-bookworm
      options: --privileged --init
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v4
      - run: git config --global --add safe.directory "$PWD"
      - run: cargo install --locked cargo-deny
      - run: cargo xtask release --build-only
      - uses: actions/upload-artifact@v4
        with:
          name: release-files
          path: target/release-files

  publish:
    needs: [tests, check, build]
    runs-on: ubuntu-latest
    container: debian:12
    timeout-minutes: 20
    permissions:
      contents: read
      pages: write
      id-token: write
    environment:
      name: github-pages
      url: ${{ steps.pages.outputs.page_url }}
    concurrency: pages
    steps:
      - run: apt-get update && apt-get install -y --no-install-recommends ca-certificates gnupg apt-utils rpm createrepo-c xz-utils
      - uses: actions/checkout@v4
      - uses: actions/download-artifact@v4
        with:
          name: release-files
          path: site
      - name: Sign
        env:
          SIGNING_KEY: ${{ secrets.SIGNING_KEY }}
        run: |
          [ -n "$SIGNING_KEY" ] || { echo "Add the secret SIGNING_KEY, as docs/design/release.md says."; exit 1; }
          GNUPGHOME=$(mktemp -d)
          export GNUPGHOME
          trap 'gpgconf --kill all; rm -rf "$GNUPGHOME"' EXIT
          printenv SIGNING_KEY | gpg --batch --import
          dist/sign corosync-qdevice site
      - uses: actions/upload-pages-artifact@v3
        with:
          path: site
      - id: pages
        uses: actions/deploy-pages@v4

  image:
    needs: [tests, check, build]
    runs-on: ubuntu-latest
    timeout-minutes: 20
    permissions:
      packages: write
    steps:
      - uses: actions/download-artifact@v4
        with:
          name: release-files
      - name: Push
        env:
          TOKEN: ${{ github.token }}
        run: |
          printenv TOKEN | skopeo login --username "$GITHUB_ACTOR" --password-stdin ghcr.io
          for tag in "$GITHUB_REF_NAME" latest; do
            skopeo copy --all "oci-archive:$(ls ./*.oci.tar)" "docker://ghcr.io/${GITHUB_REPOSITORY,,}:$tag"
          done
