version: 2
updates:
  - package-ecosystem: github-actions
    directory: /
    schedule:
      interval: monthly
    groups:
      actions:
        patterns: ["*"]

  - package-ecosystem: cargo
    directory: /
    schedule:
      interval: monthly
    # The requirements in Cargo.toml are chosen for Rust 1.87 and for the crates of distributions.
    versioning-strategy: lockfile-only
    allow:
      - dependency-type: all
    groups:
      crates:
        patterns: ["*"]
