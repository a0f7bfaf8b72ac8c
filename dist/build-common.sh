# shellcheck shell=sh
# The parts that dist/build-deb and dist/build-rpm share.

unset CDPATH

fail() { # MESSAGE [STATUS]
    echo "dist/${0##*/}: $1" >&2
    exit "${2:-1}"
}

as_root() {
    if [ "$(id -u)" = 0 ]; then
        "$@"
    elif command -v sudo >/dev/null; then
        sudo "$@"
    else
        fail "build dependencies are missing. Run this as root"
    fi
}

# Changes to the top of the clone. Sets $destination to the directory of the caller, and
# $oldest_rust.
enter_clone() {
    destination=$PWD
    [ -w "$destination" ] || fail "cannot write the packages to $destination. Run this in another directory"
    cd "$(dirname "$0")/.." || exit
    case $PWD in
    *[[:space:]]*) fail "the packaging tools cannot build in a path that contains spaces. Move the clone: $PWD" ;;
    esac
    oldest_rust=$(sed -n 's/^rust-version = "\(.*\)"/\1/p' Cargo.toml)
}

is_new_enough() { # PROGRAM
    version=$("$1" --version 2>/dev/null) || return
    printf '%s\n' "$oldest_rust" "${version#* }" | sort -V -C
}

# Prints the directory of a suitable cargo and rustc, preferably those of the distribution. Fails if
# there is none.
find_rust() ( # TARGET, which is empty for this machine
    export RUSTUP_AUTO_INSTALL=0
    caller_home=$(getent passwd "${SUDO_USER:-$(id -u)}" | cut -d : -f 6)
    IFS=:
    # Ubuntu installs its newer versions below /usr/lib.
    for dir in /usr/bin $PATH "$caller_home/.cargo/bin" "${RUSTUP_HOME:-$caller_home/.rustup}"/toolchains/*/bin /usr/lib/rust-*/bin; do
        if is_new_enough "$dir/rustc" && is_new_enough "$dir/cargo" && [ -d "$("$dir/rustc" --print target-libdir ${1:+"--target=$1"})" ]; then
            # The proxies of rustup depend on HOME, which the packaging tools change.
            real=$("$dir/rustc" --print sysroot)/bin
            [ ! -x "$real/cargo" ] || dir=$real
            echo "$dir"
            return
        fi
    done
    return 1
)

# Ends with the command that installs a newer Rust. The distribution's compiler would conflict with
# its package of rustup.
fail_without_rust() { # COMMAND_OF_DISTRIBUTION [TARGET]
    if command -v rustup >/dev/null; then
        fix="rustup toolchain install stable${2:+ --target $2}"
    else
        fix=${1:-install it from https://rustup.rs}
    fi
    fail "the build needs Rust $oldest_rust or newer${2:+ for $2}. Fix: $fix"
}

# The headers of a library need its exact version, so they can bring an update of OpenSSL or the C
# library.
announce_upgrades() { # PACKAGES
    [ -n "$1" ] || return 0
    echo "Note: the build dependencies will also upgrade these packages: $1"
    [ -e /etc/corosync/corosync.conf ] || return 0
    echo "This host is a cluster node. To leave its libraries as they are, press Ctrl-C within 15 seconds, and build on another host."
    sleep 15
}
