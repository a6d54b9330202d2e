#!/usr/bin/env bash
# Builds the Debian packages: zepto (program, libzepto, service) and zepto-dbgsym (debug symbols).
#   packaging/deb.sh [--from TARGET_DIR] [--to DIR] [--version VERSION]
# Without --from, it builds zepto first; --from target/release takes what was built there. The
# packages go to target/packages. It needs dpkg-dev and binutils. The maintainer of the packages is
# DEBFULLNAME and DEBEMAIL from the environment, or else the user of git.
set -euo pipefail
# shellcheck source=packaging/common.sh
. "$(dirname "$0")/common.sh"

architecture=$(dpkg --print-architecture)
name=${DEBFULLNAME:-$(git config user.name 2>/dev/null || echo 'zepto maintainers')}
address=${DEBEMAIL:-$(git config user.email 2>/dev/null || echo nobody@zepto.invalid)}
# DEBEMAIL may have the name, too.
if [[ $address == *'>' ]]; then maintainer=$address; else maintainer="$name <$address>"; fi
root=$work/zepto symbols=$work/zepto-dbgsym
share=$root/usr/share
doc=$share/doc/zepto
mkdir -p "$root/DEBIAN" "$symbols/DEBIAN" "$symbols/usr/lib/debug" "$work/debian"

DESTDIR=$root host/install.sh --prefix /usr --from "$from"
(cd "$root" && find usr -name '*.debug' -exec cp --parents {} "$symbols/usr/lib/debug" \; -delete)

complete() { mkdir -p "$(dirname "$share/$2")" && "$from/zepto-host" completions "$1" >"$share/$2"; }
complete bash bash-completion/completions/zepto-host
complete zsh zsh/vendor-completions/_zepto-host
complete fish fish/vendor_completions.d/zepto-host.fish

install -D -m 644 -t "$doc/examples" c-examples/*
install -m 644 packaging/deb/copyright "$doc/copyright"
packaging/notices.sh | gzip -9n >"$doc/notices.gz"
# Only a version with a Debian revision has a changelog beside that of its sources.
if [[ $version == *-* ]]; then changelog=changelog.Debian.gz; else changelog=changelog.gz; fi
gzip -9n >"$doc/$changelog" <<END
zepto ($version) unstable; urgency=medium

  * Package of $built. CHANGELOG.md has the changes.

 -- $maintainer  $(date -u -R -d "@$SOURCE_DATE_EPOCH")
END
mkdir -p "$symbols/usr/share/doc"
ln -s zepto "$symbols/usr/share/doc/zepto-dbgsym"
install -D -m 644 packaging/deb/node.toml "$root/etc/zepto/node.toml"
install -D -m 644 packaging/deb/needrestart.conf "$root/etc/needrestart/conf.d/zepto.conf"
install -d "$root/usr/lib/systemd/system"
# The configuration of the package names the data directory.
sed 's|/usr/local/bin/|/usr/bin/|; s| --data-dir .*||' host/cli/systemd/zepto-host.service \
    >"$root/usr/lib/systemd/system/zepto-host.service"
for unit in zepto-transform@.service zepto-gateway.service; do
    sed 's|/usr/local/bin/|/usr/bin/|' "host/cli/systemd/$unit" >"$root/usr/lib/systemd/system/$unit"
done

install -m 755 -t "$root/DEBIAN" packaging/deb/postinst packaging/deb/prerm packaging/deb/postrm
(cd "$root" && find etc -type f -printf '/%p\n' | sort) >"$root/DEBIAN/conffiles"
echo 'activate-noawait ldconfig' >"$root/DEBIAN/triggers"
# For packages of programs that link libzepto.
echo "libzepto 1 zepto (>= $version)" >"$root/DEBIAN/shlibs"

# dpkg-shlibdeps reads this file, and names the oldest versions of libraries that work.
printf 'Source: zepto\n\nPackage: zepto\nArchitecture: any\n' >"$work/debian/control"
libraries=$(cd "$work" && dpkg-shlibdeps -O zepto/usr/bin/zepto-host zepto/usr/lib/libzepto.so.*.*.*)
size() { du -k -s --apparent-size --exclude=DEBIAN "$1" | cut -f1; }

# Writes the fields that both packages have: control DIR SECTION
control() {
    cat <<END
Package: $(basename "$1")
Version: $version
Architecture: $architecture
Maintainer: $maintainer
Installed-Size: $(size "$1")
Section: $2
Priority: optional
END
}
{
    control "$root" database
    cat <<END
Depends: adduser, ${libraries#shlibs:Depends=}
Suggests: ca-certificates, libucx0 (>= 1.12)
Description: partitioned, replicated tick store with a journal
 Several nodes form one cluster, which stores the ticks of trading and other time-series systems.
 This package has the program zepto-host, which runs a node and manages a cluster, a systemd service
 for a node, and libzepto with its headers for programs in C and C++.
END
} >"$root/DEBIAN/control"
{
    control "$symbols" debug
    cat <<END
Depends: zepto (= $version)
Description: debug symbols for zepto
 With these, backtraces, gdb and perf name the functions of zepto-host and libzepto.
END
} >"$symbols/DEBIAN/control"

# The default compression takes minutes.
export DPKG_DEB_COMPRESSOR_TYPE=${DPKG_DEB_COMPRESSOR_TYPE:-zstd} DPKG_DEB_COMPRESSOR_LEVEL=9
dpkg-deb --root-owner-group --build "$root" "$to/zepto_${version}_$architecture.deb"
if [ -n "$(find "$symbols/usr" -name '*.debug')" ]; then
    dpkg-deb --root-owner-group --build "$symbols" "$to/zepto-dbgsym_${version}_$architecture.deb"
fi
