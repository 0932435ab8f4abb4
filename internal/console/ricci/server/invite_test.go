package server

import (
	"errors"
	"io/fs"
	"net/netip"
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/haobox/haobox/internal/cluster/trust"
	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/platform/platformtest"
)

// TestInvitation_IsForRootOfOneMachine: every user can read a token on a command line.
func TestInvitation_IsForRootOfOneMachine(t *testing.T) {
	atDoor(t, func(t *testing.T, d *door) {
		conf := must(d.worker.conf())
		public := must(inviteN2(d.env.Env, "192.0.2.1", "192.0.2.2")).Secret
		private := must(Invite(d.env.Env, conf, Guest{New: true, Secret: true}, time.Hour)).Secret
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
			if _, err := ShowInvitation(d.env.Env, conf, v); !errors.Is(err, step.want) {
				t.Errorf("%s: got %v, want %v", step.name, err, step.want)
			}
		}
	})
}

func TestInvitation_OfANewNode(t *testing.T) {
	atDoor(t, func(t *testing.T, d *door) {
		token := must(Invite(d.env.Env, must(d.worker.conf()), Guest{New: true}, time.Hour)).Secret
		lists := func(want ...string) {
			t.Helper()
			var got []string
			for _, x := range d.trusts() {
				if x.Kind == trust.Invitation {
					got = append(got, x.Name)
				}
			}
			if !slices.Equal(got, want) {
				t.Errorf("invited are %q, want %q", got, want)
			}
		}
		lists("a new node")
		check(t, NameInvitation(d.env.FS, token, "n3"))
		lists("node n3")
		d.write(config.Path, strings.Replace(confWith(1, "n2"), `"c"`, `"other"`, 1))
		lists()
		for range 2 {
			check(t, EndInvitation(d.env.FS, token))
		}
	})
}

func TestInvitation_EndsWithASkippedVersion(t *testing.T) {
	atDoor(t, func(t *testing.T, d *door) {
		token := d.invite()
		check(t, d.worker.replace(t.Context(), must(config.Parse("", []byte(confWith(3, "n2")))), nil))
		if err := d.show(token, desk.String()); !errors.Is(err, ErrNotInvited) {
			t.Errorf("got %v", err)
		}
	})
}

func TestInvitation_OtherFilesAreNone(t *testing.T) {
	atDoor(t, func(t *testing.T, d *door) {
		file := inviteFile(d.invite())
		d.write(file+".old", string(must(d.env.FS.ReadFile(file))))
		d.write(file, "damaged")
		if all := must(readInvitations(d.env.FS)); len(all) > 0 {
			t.Errorf("got %v", all)
		}
	})
}

func TestInvitation_DiskFaults(t *testing.T) {
	atDoor(t, func(t *testing.T, d *door) {
		token, disk := d.invite(), d.env.FS
		show := func() error { return d.show(token, desk.String()) }
		invite := func() error { _, err := inviteN2(d.env.Env); return err }
		for _, tc := range []struct {
			call, name string
			do         func() error
		}{
			{"mkdir", path.Dir(QueueDir), invite},
			{"list", inviteDir, show},
			{"write", inviteDir, show},
			{"read", inviteDir, func() error { return NameInvitation(d.env.FS, token, "n3") }},
			{"remove", inviteDir, func() error { return EndInvitation(d.env.FS, token) }},
		} {
			d.env.Env.FS = faulty{disk, tc.call, tc.name}
			if err := tc.do(); !errors.Is(err, fs.ErrPermission) {
				t.Errorf("cannot %s: got %v", tc.call, err)
			}
		}
		check(t, show())
		d.env.Env.FS = faulty{disk, "write", inviteDir}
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
