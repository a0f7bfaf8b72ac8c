# Builds and signs a release. For a tag, it then publishes the site, the GitHub release and the image.
# A run that is started by hand is a rehearsal, which publishes nothing. docs/design/release.md has the set-up.
name: Release

on:
  push:
    tags: ["v*"]
  workflow_dispatch:

permissions:
  contents: read

# Each site contains the packages of the previous one.
concurrency: release-${{ github.event_name }}

jobs:
  version:
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    permissions:
      contents: read
      pages: read
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
      - run: SITE_URL=$(gh api "repos/$GITHUB_REPOSITORY/pages" --jq .html_url) dist/publish check "$TAG"
        env:
          GH_TOKEN: ${{ github.token }}
          TAG: ${{ github.ref_type == 'tag' && github.ref_name || '' }}

  tests:
    needs: version
    uses: ./.github/workflows/ci.yml

  check:
    needs: version
    uses: ./.github/workflows/nightly.yml
    with:
      without: search

  # This job runs the build scripts of other people's crates, so it does not get the key.
  build:
    needs: version
    runs-on: ubuntu-latest
    # The build creates namespaces and clean roots.
    container:
      image: rust:1.95-bookworm
      options: --privileged --init
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
      - run: git config --global --add safe.directory "$PWD"
      - run: cargo xtask release --build-only
      - uses: actions/upload-artifact@bbbca2ddaa5d8feaa63e36b76fdaad77386f024f # v7.0.0
        with:
          name: release-files
          path: target/release-files

  sign:
    needs: build
    runs-on: ubuntu-latest
    container: debian:12
    timeout-minutes: 20
    environment: signing
    steps:
      - run: apt-get update && apt-get install -y --no-install-recommends ca-certificates curl gnupg apt-utils rpm createrepo-c xz-utils skopeo
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
      - uses: actions/download-artifact@3e5f45b2cfb9172054b4087a40e8e0b5a5461e7c # v8.0.1
        with:
          name: release-files
          path: files
      - run: dist/publish sign corosync-qdevice files signed
        env:
          SIGNING_KEY: ${{ secrets.SIGNING_KEY }}
      - name: Try the image
        run: dist/publish image files rehearsal oci:image
      # Others can download artifacts, so a rehearsal keeps nothing that it has signed.
      - if: github.event_name == 'push'
        uses: actions/upload-artifact@bbbca2ddaa5d8feaa63e36b76fdaad77386f024f # v7.0.0
        with:
          name: assets
          path: signed/assets
      # This step is the last one, because deploy-pages fails if a repeated job has uploaded a second site.
      - if: github.event_name == 'push'
        uses: actions/upload-pages-artifact@fc324d3547104276b827a68afc52ff2a11cc49c9 # v5.0.0
        with:
          path: signed/site
          retention-days: 30

  site:
    if: github.event_name == 'push'
    needs: [tests, check, sign]
    runs-on: ubuntu-latest
    timeout-minutes: 20
    permissions:
      contents: read
      pages: write
      id-token: write
    environment:
      name: github-pages
      url: ${{ steps.pages.outputs.page_url }}
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
      # This job and the next two can be repeated after a later release.
      - run: dist/publish newest
      - id: pages
        uses: actions/deploy-pages@cd2ce8fcbc39b97be8ca5fce6e763baed58fa128 # v5.0.0

  release:
    needs: site
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    permissions:
      contents: write
      id-token: write
      attestations: write
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
      - run: dist/publish newest
      - uses: actions/download-artifact@3e5f45b2cfb9172054b4087a40e8e0b5a5461e7c # v8.0.1
        with:
          name: assets
          path: assets
      - uses: actions/attest@1e69f48acb82d1966a394da916b4c1698aa569d6 # v4.2.2
        with:
          subject-checksums: assets/SHA256SUMS
      - run: gh release create "$GITHUB_REF_NAME" --verify-tag --title "$GITHUB_REF_NAME" --notes "Read [the changelog]($CHANGELOG) before you update." assets/*
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
          CHANGELOG: ${{ github.server_url }}/${{ github.repository }}/blob/${{ github.ref_name }}/CHANGELOG.md

  image:
    needs: site
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    permissions:
      contents: read
      packages: write
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
      - run: dist/publish newest
      - uses: actions/download-artifact@3e5f45b2cfb9172054b4087a40e8e0b5a5461e7c # v8.0.1
        with:
          name: release-files
          path: files
      - run: printenv TOKEN | skopeo login --username "$GITHUB_ACTOR" --password-stdin ghcr.io
        env:
          TOKEN: ${{ github.token }}
      - run: dist/publish image files "$GITHUB_REF_NAME" "docker://ghcr.io/$GITHUB_REPOSITORY"
