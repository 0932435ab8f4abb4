//go:build linux && (integration || system)

package luci

import (
	"testing"

	"github.com/haobox/haobox/internal/util/gate"
)

func TestGuesses_PassedOnToRicci(t *testing.T) {
	c := newConsole(t)
	n := install(t, sample("c", "n1"), "n1")[0]
	b := c.as(root).open("/import").enter(1, n, "guess").click("Connect")
	_, fingerprint, err := c.client(n.contact(), "").Greet(t.Context())
	check(t, err)
	for range gate.RelayBurst - 1 {
		c.guesses.Relay(root, fingerprint, c.now())
	}
	b.click("Trust and Continue").sees("wrong password", "!too many")
	b.enter(1, n, ricciPassword).click("Connect").sees("too many wrong passwords to this node")
}
