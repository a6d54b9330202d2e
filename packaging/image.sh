#!/usr/bin/env bash
# Builds a container image without a container engine: zepto-host, the shared libraries that it
# needs, and the public certificate authorities. The same files make the same image, byte for byte.
#   packaging/image.sh [--from TARGET_DIR] [--to DIR] [--version VERSION]
# Without --from, it builds zepto first; --from target/release takes what was built there. The image
# goes to target/packages. `docker load`, `podman load` and `ctr images import` take it.
set -euo pipefail
# shellcheck source=packaging/common.sh
. "$(dirname "$0")/common.sh"

case $(uname -m) in
    x86_64) architecture=amd64 ;;
    *) echo "$0: zepto runs on x86-64, and this machine is $(uname -m)" >&2; exit 1 ;;
esac
user=65532 root=$work/root
mkdir -p "$root"/{etc/ssl/certs,proc,tmp,usr/bin,usr/share/doc/zepto,var/lib/zepto}
chmod 1777 "$root/tmp"
install -m 755 "$from/zepto-host" "$root/usr/bin/"
strip "$root/usr/bin/zepto-host"
install -m 644 LICENSE "$root/usr/share/doc/zepto/"
packaging/notices.sh | gzip -9n >"$root/usr/share/doc/zepto/notices.gz"
# For the https requests of plugins. The bundle of this machine may have private authorities, too.
mapfile -t authorities < <(dpkg-query --listfiles ca-certificates | grep '/mozilla/.*\.crt$' | LC_ALL=C sort)
if [ ${#authorities[@]} -eq 0 ]; then
    echo "$0: the image needs certificate authorities; install the package ca-certificates" >&2
    exit 1
fi
awk 1 "${authorities[@]}" >"$root/etc/ssl/certs/ca-certificates.crt"
cat >"$root/etc/passwd" <<END
root:x:0:0:root:/:/usr/sbin/nologin
zepto:x:$user:$user:zepto:/var/lib/zepto:/usr/sbin/nologin
END
printf 'root:x:0:\nzepto:x:%s:\n' "$user" >"$root/etc/group"
echo 'hosts: files dns' >"$root/etc/nsswitch.conf"

# Lines of ldd: "libc.so.6 => /lib/.../libc.so.6 (0x...)", or only the path for the loader.
mapfile -t libraries < <(ldd "$from/zepto-host" | grep -o '/[^ ]*' | sort)
for library in "${libraries[@]}"; do
    install -D -m 755 "$library" "$root$library"
done
# The licenses of the libraries, and their versions for programs that look for known weaknesses.
for package in ca-certificates $(dpkg-query --search "${libraries[@]}" "${libraries[@]/#//usr}" 2>/dev/null |
    cut -d : -f 1 | sort -u); do
    install -D -m 644 "/usr/share/doc/$package/copyright" "$root/usr/share/doc/$package/copyright"
    mkdir -p "$root/var/lib/dpkg/status.d"
    dpkg-query --status "$package" >"$root/var/lib/dpkg/status.d/$package"
done

# pack DIR FILE TAR_OPTIONS... [-- FILES...]
pack() { tar --format=gnu --sort=name --mtime="@$SOURCE_DATE_EPOCH" --numeric-owner "$@"; }
digest() { sha256sum "$1" | cut -d ' ' -f 1; }
pack --owner=0 --group=0 --exclude=./var/lib/zepto -C "$root" -cf "$work/layer.tar" .
pack --owner=$user --group=$user -C "$root" -rf "$work/layer.tar" ./var/lib/zepto
layer=$(digest "$work/layer.tar")
gzip -n "$work/layer.tar"

# A tag has no + or ~.
tag=${version//[+~]/-}
created=$(date -u -d "@$SOURCE_DATE_EPOCH" +%Y-%m-%dT%H:%M:%SZ)
cat >"$work/config.json" <<END
{
  "architecture": "$architecture",
  "os": "linux",
  "created": "$created",
  "config": {
    "User": "$user:$user",
    "Env": ["PATH=/usr/bin"],
    "Entrypoint": ["zepto-host"],
    "WorkingDir": "/var/lib/zepto",
    "Volumes": {"/var/lib/zepto": {}},
    "ExposedPorts": {"9000/tcp": {}, "9000/udp": {}},
    "Labels": {
      "org.opencontainers.image.title": "zepto",
      "org.opencontainers.image.version": "$version",
      "org.opencontainers.image.licenses": "Apache-2.0"
    }
  },
  "rootfs": {"type": "layers", "diff_ids": ["sha256:$layer"]},
  "history": [{"created": "$created", "created_by": "packaging/image.sh"}]
}
END
config=$(digest "$work/config.json").json
mv "$work/config.json" "$work/$config"
echo "[{\"Config\": \"$config\", \"RepoTags\": [\"zepto:$tag\"], \"Layers\": [\"layer.tar.gz\"]}]" \
    >"$work/manifest.json"
image=$to/zepto-image_${version}_$architecture.tar
pack --owner=0 --group=0 -C "$work" -cf "$image" manifest.json "$config" layer.tar.gz
echo "image zepto:$tag in $image"
