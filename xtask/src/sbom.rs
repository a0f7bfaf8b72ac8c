//! Creates the software bill of materials, in `CycloneDX` format.

use crate::crates::Crate;
use crate::dist::Tarball;
use std::fs;
use std::path::PathBuf;

/// Writes the crates that the programs contain into a file beside the tarball, and returns its
/// path.
pub(crate) fn make(tarball: &Tarball) -> Result<PathBuf, String> {
    let tree = tarball.path.with_extension("").with_extension("");
    let path = tree.with_file_name(format!("corosync-qdevice-{}.cdx.json", tarball.version));
    fs::write(&path, document(&tarball.version, &tarball.crates))
        .map_err(|error| format!("{}: {error}", path.display()))?;
    Ok(path)
}

fn document(version: &str, crates: &[Crate]) -> String {
    let components: Vec<String> = crates.iter().map(component).collect();
    format!(
        r#"{{"bomFormat": "CycloneDX", "specVersion": "1.5", "version": 1,
"metadata": {{"component": {{"type": "application", "name": "corosync-qdevice", "version": "{version}",
 "licenses": [{{"expression": "BSD-3-Clause"}}]}}}},
"components": [
{}
]}}
"#,
        components.join(",\n")
    )
}

fn component(found: &Crate) -> String {
    let Crate {
        name,
        version,
        licence,
        checksum,
        ..
    } = found;
    // Old crates write "MIT/Apache-2.0".
    let licence = licence.replace('/', " OR ");
    format!(
        r#"{{"type": "library", "name": "{name}", "version": "{version}", "purl": "pkg:cargo/{name}@{version}",
 "licenses": [{{"expression": "{licence}"}}], "hashes": [{{"alg": "SHA-256", "content": "{checksum}"}}]}}"#
    )
}
