package truststore

import (
	"errors"
	"io/fs"
	"net/netip"
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/cluster/trust"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/platformtest"
)

// TestInvitation_IsForRootOfOneMachine: every user can read a token on a command line.
func TestInvitation_IsForRootOfOneMachine(t *testing.T) {
	onNode(t, func(t *testing.T, n *node) {
		conf := n.conf()
		public := must(inviteN2(n.env.Env, "192.0.2.1", "192.0.2.2")).Secret
		private := must(Invite(n.env.Env, conf, Guest{New: true, Secret: true}, time.Hour)).Secret
		for _, step := range []struct {
			name, token, claim, from string
			want                     error
		}{
			{"a user's port", public, "a", "192.0.2.1:1024", ErrNotRoot},
			{"no claim", public, "", "192.0.2.1:1023", ErrNotRoot},
			{"root", public, "a", "192.0.2.1:1023", nil},
			{"another claim", public, "b", "192.0.2.1:1023", ErrClaimed},
			{"root at its other address", public, "a", "192.0.2.2:1023", nil},
			{"a secret token", private, "", "192.0.2.1:1024", nil},
		} {
			v := Visitor{Token: step.token, Claim: step.claim, From: netip.MustParseAddrPort(step.from)}
			if _, err := ShowInvitation(n.env.Env, conf, v); !errors.Is(err, step.want) {
				t.Errorf("%s: got %v, want %v", step.name, err, step.want)
			}
		}
	})
}

func TestInvitation_OfANewNode(t *testing.T) {
	onNode(t, func(t *testing.T, n *node) {
		token := must(Invite(n.env.Env, n.conf(), Guest{New: true}, time.Hour)).Secret
		lists := func(want ...string) {
			t.Helper()
			var got []string
			for _, x := range n.trusts() {
				if x.Kind == trust.Invitation {
					got = append(got, x.Name)
				}
			}
			if !slices.Equal(got, want) {
				t.Errorf("invited are %q, want %q", got, want)
			}
		}
		lists("a new node")
		check(t, NameInvitation(n.env.FS, token, "n3"))
		lists("node n3")
		n.write(config.Path, strings.Replace(confWith(1, "n2"), `"c"`, `"other"`, 1))
		lists()
		for range 2 {
			check(t, EndInvitation(n.env.FS, token))
		}
	})
}

func TestInvitation_EndsWithASkippedVersion(t *testing.T) {
	onNode(t, func(t *testing.T, n *node) {
		token := n.invite()
		n.store(confWith(3, "n2"))
		if err := n.show(token, desk.String()); !errors.Is(err, ErrNotInvited) {
			t.Errorf("got %v", err)
		}
	})
}

func TestInvitation_OtherFilesAreNone(t *testing.T) {
	onNode(t, func(t *testing.T, n *node) {
		file := inviteFile(n.invite())
		n.write(file+".old", string(must(n.env.FS.ReadFile(file))))
		n.write(file, "damaged")
		if all := must(readInvitations(n.env.FS)); len(all) > 0 {
			t.Errorf("got %v", all)
		}
	})
}

func TestInvitation_DiskFaults(t *testing.T) {
	onNode(t, func(t *testing.T, n *node) {
		token, disk := n.invite(), n.env.FS
		show := func() error { return n.show(token, desk.String()) }
		invite := func() error { _, err := inviteN2(n.env.Env); return err }
		for _, tc := range []struct {
			call, name string
			do         func() error
		}{
			{"mkdir", path.Dir(QueueDir), invite},
			{"list", inviteDir, show},
			{"write", inviteDir, show},
			{"read", inviteDir, func() error { return NameInvitation(n.env.FS, token, "n3") }},
			{"remove", inviteDir, func() error { return EndInvitation(n.env.FS, token) }},
		} {
			n.env.Env.FS = faulty{disk, tc.call, tc.name}
			if err := tc.do(); !errors.Is(err, fs.ErrPermission) {
				t.Errorf("cannot %s: got %v", tc.call, err)
			}
		}
		check(t, show())
		n.env.Env.FS = faulty{disk, "write", inviteDir}
		check(t, show()) // A join that is repeated writes nothing.
	})
}

func TestInvitation_WithoutClusterConf(t *testing.T) {
	t.Parallel()
	_, err := inviteN2(platformtest.NewEnv(t).Env)
	check(t, err)
}

func TestAddresses(t *testing.T) {
	t.Parallel()
	got := Addresses(t.Context(), platformtest.NewEnv(t).Runner, "::ffff:192.0.2.1", "fe80::1%eth0")
	if !slices.Equal(got, []string{"192.0.2.1", "fe80::1"}) {
		t.Errorf("got %q", got)
	}
}

func TestInvitation_EndsWithItsNode(t *testing.T) {
	byHand := func(version int, nodes ...string) func(*node) {
		return func(n *node) { n.write(config.Path, confWith(version, nodes...)) }
	}
	byRicci := func(version int, nodes ...string) func(*node) {
		return func(n *node) {
			n.store(confWith(version, nodes...))
		}
	}
	revoked := func(n *node) {
		n.end(trust.Revocation{
			ID: n.trusts()[slices.IndexFunc(n.trusts(),
				func(x trust.Trust) bool { return x.Kind == trust.Invitation })].ID,
		})
	}
	for name, tc := range map[string]struct {
		steps []func(*node)
		works bool
	}{
		"another node is added": {[]func(*node){byHand(2, "n2", "n3")}, true},
		"ricci sees each version": {
			[]func(*node){byRicci(2, "n2"), byRicci(2, "n2"), byRicci(3, "n2"), byRicci(4, "n2")}, true,
		},
		"removed":              {[]func(*node){byHand(2)}, false},
		"added again by hand":  {[]func(*node){byHand(2), byHand(3, "n2")}, false},
		"added again by ricci": {[]func(*node){byRicci(2), byRicci(2, "n2")}, false},
		"the old file is back": {[]func(*node){byHand(2), byHand(1, "n2")}, false},
		"revoked":              {[]func(*node){revoked}, false},
		"revoked with " +
			"its node": {
			[]func(*node){byHand(2), func(n *node) { n.end(trust.OfNode("n2", nil, "")) }, byHand(2, "n2")}, false,
		},
	} {
		t.Run(name, func(t *testing.T) {
			onNode(t, func(t *testing.T, n *node) {
				token := n.invite()
				for _, step := range tc.steps {
					step(n)
				}
				listed := slices.ContainsFunc(n.trusts(), func(x trust.Trust) bool {
					return x.Kind == trust.Invitation
				})
				if err := n.show(token, desk.String()); (err == nil) != tc.works || listed != tc.works {
					t.Errorf("want works=%t, but it is listed=%t and gets %v", tc.works, listed, err)
				}
			})
		})
	}
}

// show shows the secret of an invitation from an address.
func (n *node) show(secret, from string) error {
	_, err := ShowInvitation(n.env.Env, n.conf(),
		Visitor{Token: secret, Claim: "claim", From: netip.AddrPortFrom(netip.MustParseAddr(from), 1023)})
	return err
}

func TestInvitation_IsForAnAddressAndATime(t *testing.T) {
	onNode(t, func(t *testing.T, n *node) {
		want := func(what, secret, from string, want error) {
			t.Helper()
			if err := n.show(secret, from); !errors.Is(err, want) {
				t.Errorf("%s: got %v, want %v", what, err, want)
			}
		}
		named := must(inviteN2(n.env.Env, "192.0.2.2", "2001:db8::2")).Secret
		want("another address", named, "192.0.2.66", ErrNotGuest)
		want("the second address", named, "2001:db8::2", nil)
		want("the name of its file", trust.ID([]byte(named)), "192.0.2.2", ErrNotInvited)
		check(t, EndInvitation(n.env.FS, named))
		want("used", named, "192.0.2.2", ErrNotInvited)

		open := must(Invite(n.env.Env, n.conf(), Guest{New: true}, time.Hour)).Secret
		end := time.Now().Add(time.Hour)
		want("the first machine", open, "192.0.2.3", nil)
		want("a second machine", open, "192.0.2.4", ErrNotGuest)
		n.write(config.Path, confWith(7))
		time.Sleep(time.Until(end) - time.Second)
		want("again, in its last second", open, "192.0.2.3", nil)
		time.Sleep(time.Second)
		want("expired", open, "192.0.2.3", ErrNotInvited)
		if left := must(readInvitations(n.env.FS)); len(left) > 0 {
			t.Errorf("an expired invitation is kept: %v", left)
		}
	})
}

func TestInvitation_LastsByTheUptime(t *testing.T) {
	onNode(t, func(t *testing.T, n *node) {
		for _, tc := range []struct {
			name, boot, uptime string
			jump               time.Duration
			open               bool
		}{
			{"the clock is set ahead", "a", "160.00", 2 * time.Hour, true},
			{"the clock is set back, and an hour passes", "a", "3700.00", -time.Minute, false},
			{"a reboot", "b", "9000.00", time.Minute, true},
			{"a reboot with a clock that is behind", "b", "10.00", -2 * time.Hour, false},
		} {
			n.write("/proc/sys/kernel/random/boot_id", "a\n")
			n.write("/proc/uptime", "100.00 1.00\n")
			token := must(Invite(n.env.Env, n.conf(), Guest{New: true}, time.Hour)).Secret
			n.write("/proc/sys/kernel/random/boot_id", tc.boot+"\n")
			n.write("/proc/uptime", tc.uptime+" 1.00\n")
			env := n.env.Env
			env.Clock = jumped{env.Clock, tc.jump}
			if _, open := must(OpenInvitations(env, n.conf()))[trust.ID([]byte(token))]; open != tc.open {
				t.Errorf("%s: open is %v", tc.name, open)
			}
		}
	})
}

// The uptime is less exact than the clock, which must not make the end of an invitation differ from list to list.
func TestInvitation_KeepsItsEnd(t *testing.T) {
	onNode(t, func(t *testing.T, n *node) {
		n.write("/proc/sys/kernel/random/boot_id", "a\n")
		n.write("/proc/uptime", "100.00 1.00\n")
		must(Invite(n.env.Env, n.conf(), Guest{New: true}, time.Hour))
		want := time.Now().Add(time.Hour)
		n.write("/proc/uptime", "101.01 1.00\n") // The write takes a second.
		all := n.trusts()
		i := slices.IndexFunc(all, func(x trust.Trust) bool { return x.Kind == trust.Invitation })
		if i < 0 || !all[i].Until.Equal(want) {
			t.Errorf("got %+v, want an invitation until %v", all, want)
		}
	})
}

// jumped is a clock that has been set.
type jumped struct {
	platform.Clock
	by time.Duration
}

func (c jumped) Now() time.Time { return c.Clock.Now().Add(c.by) }

// An invitation without an address is for the node's own network, and is void if two machines race for it.
func TestInvitation_WithoutAnAddress(t *testing.T) {
	onNode(t, func(t *testing.T, n *node) {
		guest := Guest{New: true, Networks: []netip.Prefix{netip.MustParsePrefix("192.0.2.0/24")}}
		want := func(what, token, from string, want error) {
			t.Helper()
			v := Visitor{Token: token, Claim: from, From: netip.AddrPortFrom(netip.MustParseAddr(from), 1023)}
			if _, err := ShowInvitation(n.env.Env, n.conf(), v); !errors.Is(err, want) {
				t.Errorf("%s: got %v, want %v", what, err, want)
			}
		}
		raced := must(Invite(n.env.Env, n.conf(), guest, time.Hour)).Secret
		want("another network", raced, "198.51.100.1", ErrNotGuest)
		want("the quicker machine", raced, "192.0.2.66", nil)
		if ContestLeft(n.env.Env, raced) <= 0 {
			t.Error("the quicker machine need not wait")
		}
		want("the invited machine", raced, "192.0.2.2", ErrContested)
		want("the quicker machine, after its wait", raced, "192.0.2.66", ErrNotInvited)

		calm := must(Invite(n.env.Env, n.conf(), guest, time.Hour)).Secret
		want("the invited machine", calm, "192.0.2.2", nil)
		time.Sleep(ContestLeft(n.env.Env, calm))
		want("a later machine", calm, "192.0.2.66", ErrClaimed)
		want("the invited machine, after its wait", calm, "192.0.2.2", nil)
	})
}
