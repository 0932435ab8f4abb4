//go:build linux && (integration || system)

package commandtest

import (
	"strings"
	"testing"
)

func TestFenceDevices(t *testing.T) {
	t.Parallel()
	c := startThree(t)
	n1, secret := c.n1, func(name string) string { return c.n2.read("/etc/cluster/secrets/" + name) }
	const add = "fence add pdu fence_test ip=pdu1 password= --node n1=1 --node n2,port=2"

	// What is refused leaves nothing behind.
	n1.run(2, "", "fence add pdu fence_test password=S3CRET", "users can see")
	n1.run(2, "", "fence set d --node n1,passwd=S3CRET", "users can see")
	n1.run(1, "S3CRET\n", add, "cannot be fenced", "wrong password")
	n1.run(1, "", "fence add bmc fence_test ip=bmc1", "the same machine off for n1 and for n2")
	n1.run(1, "", "fence add vm fence_zvmip pasword=", "fence_zvmip has no option pasword")
	n1.run(1, "", "fence set d port=n1", "both for all nodes and for n1")
	n1.run(1, "", "fence remove d n3 --yes", "nothing could fence n3")
	n1.run(0, "right\n", add+" --dry-run", `<device name="pdu" port="2"/>`, "nothing was done")
	if inForce(c.n1, c.n2, c.n3) != c.conf || secret("pdu") != "" {
		t.Fatal("a refusal or --dry-run has changed something")
	}

	n1.run(0, "right\n", add, "n1: proven", "n2: proven", "pdu is active")
	n1.run(0, "right\n", add, "unchanged")
	n1.run(1, "right\n", add+" --first", "already exists")
	n1.run(0, "", "fence set pdu --node n3=3 --first")
	c.n2.run(0, "", "fence show pdu", "ip=pdu1 password=", "n2  method 2 (pdu)  port=2", "n3  method 1 (pdu)  port=3")
	if conf := inForce(c.n1, c.n2, c.n3); strings.Contains(conf, "right") || secret("pdu") != "right" {
		t.Errorf("the password is not kept as a secret:\n%s", conf)
	}

	// A password alone keeps the name of its secret. With other options it gets a new one, which an undo leaves.
	n1.run(1, "S3CRET\n", "fence set pdu passwd=", "wrong password")
	n1.run(0, "S3CRET\n", "fence set pdu passwd= --force", "the secret pdu has the new password")
	n1.run(0, "right\n", "fence set pdu ipaddr=pdu2 passwd=")
	if conf := inForce(c.n1, c.n2); !strings.Contains(conf, `ip="pdu2" password="secret:pdu-2"`) ||
		secret("pdu") != "S3CRET" || secret("pdu-2") != "right" {
		t.Errorf("the new password has no secret of its own:\n%s", conf)
	}

	n1.run(1, "", "fence remove pdu", "nothing was done")
	n1.run(0, "y\n", "fence remove pdu")
	if conf := inForce(c.n1, c.n2); strings.Contains(conf, "pdu") {
		t.Errorf("something of the device is left:\n%s", conf)
	}
}
