# shellcheck shell=bash
# For the cases with Debian's own servers. Source it after case.sh.
. "$SOURCE/tools/lab/packages.sh"

# offer_debian PACKAGE...: apt on each machine can install and reinstall those packages of the machines' Debian.
offer_debian() { offer_packages "$(. "$("$LAB" base)/etc/os-release" && echo "$VERSION_CODENAME")" "$@"; }

# install_packages PACKAGE... installs them on n1 and n2. Their scripts enable and start the servers, as on any machine.
install_packages() {
	offer_debian "$@"
	both "apt-get install -y --no-install-recommends $*"
}
