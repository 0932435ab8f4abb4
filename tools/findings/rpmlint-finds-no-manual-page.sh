#!/usr/bin/env bash
# rpmlint 2.4.0 (Debian 12): it reports no-manual-page-for-binary although the package has the page.
#
# Seen:
#   /usr/bin/hello
#   /usr/share/man/man1/hello.1.gz
#   hello.noarch: W: no-manual-page-for-binary hello
#
# So packaging/rpmlint.toml filters that message, and lintian checks our manual pages.
# It needs the packages rpm and rpmlint, but no root.
set -euo pipefail
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
cat >"$dir/spec" <<'END'
Name: hello
Version: 1
Release: 1
Summary: A program with a manual page
License: MIT
BuildArch: noarch
%description
%install
mkdir -p %{buildroot}/usr/bin %{buildroot}/usr/share/man/man1
echo '#!/bin/sh' | install /dev/stdin %{buildroot}/usr/bin/hello
echo '.TH HELLO 1' | gzip -n >%{buildroot}/usr/share/man/man1/hello.1.gz
%files
/usr/bin/hello
%doc /usr/share/man/man1/hello.1.gz
END
rpmbuild -bb --quiet --define "_topdir $dir" "$dir/spec" >/dev/null 2>&1
rpm -qpl "$dir"/RPMS/noarch/*.rpm
rpmlint "$dir"/RPMS/noarch/*.rpm >"$dir/said" || true
if ! grep no-manual-page-for-binary "$dir/said"; then
	echo "changed: rpmlint finds the page" >&2
	exit 1
fi
