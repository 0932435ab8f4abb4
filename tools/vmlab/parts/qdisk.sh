# shellcheck shell=bash
# A quorum disk, and the watchdog.

# qdisk_cluster DEVICE: qdiskd feeds the guests' watchdog card. Service "address" runs on n1.
qdisk_cluster() {
	must n1 "mkqdisk -y -c $1 -l QDISK"
	both 'mkdir -p /etc/sysconfig; echo QDISKD_OPTIONS=\"-w /dev/watchdog\" >/etc/sysconfig/haobox-qdiskd'
	CMAN='<cman expected_votes="3"/><quorumd label="QDISK"/>' cluster "<service name=\"address\" autostart=\"0\"><ip address=\"$VIP/24\"/></service>"
	within 90 on n1 "haobox qdisk show $1 | tr -d '\n' | grep -E 'Master.*Running|Running.*Master'" || skip "qdiskd did not start: $(journal n1 qdiskd 3)"
	must n1 clusvcadm -e address -m n1
}
