package server

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/haobox/haobox/applets/ricci"
	"github.com/haobox/haobox/internal/cluster/trust"
	"github.com/haobox/haobox/internal/cluster/trust/truststore"
	"github.com/haobox/haobox/internal/util/idle"
	"github.com/haobox/haobox/internal/util/shadow"
	"github.com/haobox/haobox/internal/util/xmldoc"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/platformtest"
	"github.com/haobox/haobox/platform/sizelimit"
)

// atDoor runs a test in a bubble of synctest. All its times are those of the bubble's clock.
func atDoor(t *testing.T, test func(*testing.T, *door)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) { test(t, newDoor(t)) })
}

func login(password string) *xmldoc.Element {
	return (&ricci.Request{Function: ricci.Authenticate, Password: password}).Element()
}

// remainingDocuments returns the names of the documents that ricci sends until it ends the connection.
func remainingDocuments(c *ricci.Conn) (names string) {
	for e, err := c.Receive(sizelimit.RicciFirst); err == nil; e, err = c.Receive(sizelimit.RicciFirst) {
		names += e.Name
	}
	return names
}

// faulty is a disk on which one kind of call fails.
type faulty struct {
	platform.FS
	call, name string
}

func (f faulty) fails(call, name string) error {
	if call == f.call && strings.Contains(name, f.name) {
		return fs.ErrPermission
	}
	return nil
}

func (f faulty) ReadFile(name string) ([]byte, error) {
	if err := f.fails("read", name); err != nil {
		return nil, err
	}
	return f.FS.ReadFile(name)
}

func (f faulty) WriteFile(name string, data []byte, perm fs.FileMode) error {
	if err := f.fails("write", name); err != nil {
		return err
	}
	return f.FS.WriteFile(name, data, perm)
}

func (f faulty) ReadDir(name string) ([]fs.DirEntry, error) {
	if err := f.fails("list", name); err != nil {
		return nil, err
	}
	return f.FS.ReadDir(name)
}

func (f faulty) MkdirAll(name string, perm fs.FileMode) error {
	return errors.Join(f.fails("mkdir", name), f.FS.MkdirAll(name, perm))
}

func (f faulty) Remove(name string) error {
	if err := f.fails("remove", name); err != nil {
		return err
	}
	return f.FS.Remove(name)
}

func brokenWorker(does func(net.Conn)) func(context.Context) (net.Conn, error) {
	return func(context.Context) (net.Conn, error) {
		ours, theirs := net.Pipe()
		go does(theirs)
		return ours, nil
	}
}

func isSilent(net.Conn) {}

func dies(c net.Conn) {
	_ = ricci.NewConn(c).Send(message())
	c.Close()
}

func TestGuesses_EndTheConnection(t *testing.T) {
	atDoor(t, func(t *testing.T, d *door) {
		c, _ := d.greet(stranger)
		var took []time.Duration
		for _, guess := range []*xmldoc.Element{login("a"), login("b"), login("c"), login("d")} {
			began := time.Now()
			d.ask(c, "a guess", guess, ricci.AuthenticationFailed, false)
			took = append(took, time.Since(began)/time.Second)
		}
		if diff := cmp.Diff([]time.Duration{1, 1, 1, 1}, took); diff != "" {
			t.Errorf("seconds until each answer (-want +got):\n%s", diff)
		}
		if log := d.log.String(); log != strings.Repeat("192.0.2.1: wrong password\n", 4) {
			t.Errorf("the log has %q", log)
		}
		if got := remainingDocuments(c); got != "bye" {
			t.Errorf("after the fourth guess: %q", got)
		}

		// A new connection gains nothing: now not even the right password is checked.
		c, _ = d.greet(stranger)
		d.ask(c, "a guess", login("e"), ricci.AuthenticationFailed, false)
		c, _ = d.greet(stranger)
		before := d.state()
		for range 4 {
			began := time.Now()
			d.ask(c, "too soon", login(rightPassword), ricci.TooManyGuesses, false)
			if !time.Now().After(began) {
				t.Error("a guess that came too soon is answered without a pause")
			}
		}
		if got := remainingDocuments(c); got != "bye" || !cmp.Equal(before, d.state()) {
			t.Errorf("guesses that came too soon were checked, or ended with %q", got)
		}
		c, _ = d.greetFrom("192.0.2.2", stranger)
		d.ask(c, "the neighbour", login(rightPassword), ricci.OK, true)
	})
}

func TestGuesses_RightOnesAreFree(t *testing.T) {
	atDoor(t, func(t *testing.T, d *door) {
		c, _ := d.greet(luci)
		for range 5 {
			d.ask(c, "a password", login(rightPassword), ricci.OK, true)
		}
		if line := trust.ID(luci.Leaf.Raw) + " is trusted"; !strings.Contains(d.log.String(), line) {
			t.Errorf("the log lacks %q", line)
		}
		if all := must(d.env.FS.ReadDir(truststore.CertDir + "/clients")); len(all) != 1 {
			t.Errorf("trusted are %+v, want luci once", all)
		}
	})
}

func TestPasswords_Odd(t *testing.T) {
	atDoor(t, func(t *testing.T, d *door) {
		for _, password := range []string{"", rightPassword + "\x00x", strings.Repeat("x", shadow.MaxPassword+1)} {
			if right, err := d.worker.checkPassword(t.Context(), password); right || err != nil {
				t.Errorf("%.20q: %t, %v", password, right, err)
			}
		}
		if calls := d.env.Runner.Started(); len(calls) > 0 {
			t.Errorf("PAM was asked: %q", calls)
		}
	})
}

// TestListener_SendsAway has what ricci says to clients that do not follow the protocol.
func TestListener_SendsAway(t *testing.T) {
	atDoor(t, func(t *testing.T, d *door) {
		for _, tc := range []struct {
			name, sends string
			config      *tls.Config
			hears       string
			after       time.Duration
		}{
			// This one may go on sending for sendLimit, which passes during the cases below.
			{"a long message", "<ricci" + strings.Repeat(" ", sizelimit.RicciFirst.Max()) + "/>",
				as(stranger), "riccibye", 0},
			{"silent", "", nil, "", handshakeLimit},
			{"no TLS", "<ricci/>", nil, "SSL_required", 0},
			{"no certificate", "", as(tls.Certificate{}), "Clients_SSL_certificate_required", 0},
			{"no request", "", as(stranger), "ricciTimeout_reached_without_valid_XML_request", receiveLimit},
			{"another document", "<html/>", as(stranger), "riccinot_ricci_message", 0},
			{"no XML", "<!DOCTYPE x>", as(stranger), "riccibye", 0},
		} {
			conn, began := d.dial("192.0.2.1"), time.Now()
			if tc.config != nil {
				conn = tls.Client(conn, tc.config)
			}
			if tc.sends != "" {
				go io.WriteString(conn, tc.sends)
			}
			if got := remainingDocuments(ricci.NewConn(conn)); got != tc.hears || time.Since(began) != tc.after {
				t.Errorf("%s: heard %q after %v, want %q after %v",
					tc.name, got, time.Since(began), tc.hears, tc.after)
			}
		}
		synctest.Wait()
		if d.Room.Len() > 0 {
			t.Errorf("%d of them keep their places", d.Room.Len())
		}
	})
}

func TestListener_TrustedClients(t *testing.T) {
	atDoor(t, func(t *testing.T, d *door) {
		d.Clients.FS = faulty{d.env.FS, "remove", "client_cert"}
		c, _ := d.greet(luci)
		d.ask(c, "a long message",
			message("version", "1.0", "function", "list_modules",
				"x", strings.Repeat("x", sizelimit.RicciFirst.Max())),
			ricci.OK, true)

		// ricci(8): "Every change is logged with the client's address."
		batch := ricci.Run("cluster", "get_cluster.conf")
		d.ask(c, "a question", batch.Element(), ricci.OK, true)
		batch.Batch.Modules = append(batch.Batch.Modules, changeTo("2").Batch.Modules[0],
			ricci.Task("cluster", "nothing"))
		d.ask(c, "a change", batch.Element(), ricci.OK, true)
		if got := d.log.String(); strings.Count(got, "\n") != 3 ||
			strings.Count(got, "192.0.2.1: cluster/get_cluster.conf; cert") != 2 ||
			!strings.Contains(got, `192.0.2.1: cluster/set_cluster.conf cluster.conf="c" config_version="2"`) {
			t.Errorf("the log has %q", got)
		}

		d.env.Runner.Programs["systemctl"] = platformtest.Program{Do: func(
			context.Context, platform.Cmd,
		) (platform.Result, error) {
			time.Sleep(2 * receiveLimit)
			return platform.Result{}, nil
		}}
		d.ask(c, "a slow change", ricci.Run("cluster", "stop_node").Element(), ricci.OK, true)

		d.ask(c, "trust that cannot be removed", (&ricci.Request{Function: ricci.Unauthenticate}).Element(),
			ricci.InternalError, true)
	})
}

// TestListener_LetsGoOfTheWorker shows that no client can pile up connections in the
// process of root.
func TestListener_LetsGoOfTheWorker(t *testing.T) {
	atDoor(t, func(t *testing.T, d *door) {
		var opened []net.Conn
		connect := d.Worker
		d.Worker = func(ctx context.Context) (net.Conn, error) {
			conn, err := connect(ctx)
			opened = append(opened, conn)
			return conn, err
		}
		allClosed := func(after string) {
			synctest.Wait()
			if slices.ContainsFunc(opened, func(c net.Conn) bool { return c.SetDeadline(time.Time{}) == nil }) {
				t.Errorf("a connection is left after %s", after)
			}
		}
		c, _ := d.greet(luci)
		d.ask(c, "a password", login(rightPassword), ricci.OK, true)
		d.ask(c, "a question", requests[0].message, ricci.OK, true)
		allClosed("answers")

		for _, connect = range []func(context.Context) (net.Conn, error){brokenWorker(dies), brokenWorker(isSilent)} {
			if a, err := c.Do(changeTo("2")); !errors.Is(err, ricci.InternalError) || !a.Authenticated {
				t.Errorf("with a broken worker: %+v, %v", a, err)
			}
			allClosed("a broken worker")
		}

		d.Announce, d.Room.Places.Talking = true, 1
		go d.greet(stranger)
		synctest.Wait()
		go d.greet(tls.Certificate{})
		allClosed("a stranger has lost its place")
	})
}

func TestListener_Announces(t *testing.T) {
	atDoor(t, func(t *testing.T, d *door) {
		d.Announce = true
		c, hello := d.greet(stranger)
		_, err := c.Do(changeTo("2"))
		if hello.Authenticated || hello.Hostname != "n1" || !errors.Is(err, ricci.AuthenticationRequired) {
			t.Errorf("a stranger is greeted with %+v, and its change gets %v", hello, err)
		}
	})
}

// TestListener_FaultsGiveNoTrust sends the right password to nodes on which something is broken.
func TestListener_FaultsGiveNoTrust(t *testing.T) {
	for name, breaks := range map[string]func(*door){
		"no PAM": func(d *door) { clear(d.env.Runner.Programs) },
		"no worker": func(d *door) {
			d.Worker = func(context.Context) (net.Conn, error) { return nil, net.ErrClosed }
		},
		"the worker is silent": func(d *door) { d.Worker = brokenWorker(isSilent) },
		"the worker dies":      func(d *door) { d.Worker = brokenWorker(dies) },
		"no list of clients":   func(d *door) { d.Clients.FS = faulty{d.env.FS, "list", "clients"} },
		"no folder of clients": func(d *door) { d.Clients.FS = faulty{d.env.FS, "mkdir", "clients"} },
		"too many clients": func(d *door) {
			for i := range truststore.MaxTrusted - 1 {
				check(d.t,
					d.env.FS.WriteFile(fmt.Sprint(truststore.CertDir, "/clients/", i),
						[]byte("-----BEGIN X-----\n-----END X-----\n"), 0o600))
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			atDoor(t, func(t *testing.T, d *door) {
				breaks(d)
				c, _ := d.greet(stranger)
				d.ask(c, "the password", login(rightPassword), ricci.InternalError, false)
				d.ask(c, "a change", changeTo("2").Element(), ricci.AuthenticationRequired, false)
				if log := d.log.String(); strings.Contains(log, "wrong password") ||
					!strings.Contains(log, "192.0.2.1: the password") {
					t.Errorf("the log has %q", log)
				}
			})
		})
	}
}

// TestListener_Unauthenticate: the log has it, and the client keeps its connection as a stranger.
func TestListener_Unauthenticate(t *testing.T) {
	atDoor(t, func(t *testing.T, d *door) {
		c, _ := d.greet(luci)
		d.ask(c, "unauthenticate", (&ricci.Request{Function: ricci.Unauthenticate}).Element(), ricci.OK, false)
		if d.log.String() == "" {
			t.Error("the log is empty")
		}
		time.Sleep(2 * revokeLimit)
		d.ask(c, "the password", login(rightPassword), ricci.OK, true)
	})
}

func TestListener_TrustsTheKeyUntilItChanges(t *testing.T) {
	atDoor(t, func(t *testing.T, d *door) {
		c := d.greetWithKey(t)
		d.ask(c, "a change", changeTo("2").Element(), ricci.OK, true)
		d.setKey(t, "b")
		d.ask(c, "with the old key", changeTo("3").Element(), ricci.AuthenticationRequired, false)
	})
}

func TestListener_HangsUpAtItsEnd(t *testing.T) {
	atDoor(t, func(t *testing.T, d *door) {
		ctx, end := context.WithCancel(t.Context())
		ours, theirs := platformtest.Pipe()
		d.served.Go(func() { d.Serve(ctx, addressed{theirs, desk.String()}) })
		c := ricci.NewConn(tls.Client(ours, as(luci)))
		must(c.Hello())
		end()
		if got := remainingDocuments(c); got != "" {
			t.Errorf("the connection lasted until %q", got)
		}
	})
}

// TestGuesses_KeepTheProcess: a listener that exits when it is idle would forget the wrong passwords.
func TestGuesses_KeepTheProcess(t *testing.T) {
	atDoor(t, func(t *testing.T, d *door) {
		c, _ := d.greet(stranger)
		d.ask(c, "a guess", login("a"), ricci.AuthenticationFailed, false)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if idle.Wait(ctx, time.Second) == nil {
			t.Error("the process is idle")
		}
	})
}

// TestListener_NamesTheLimit: a client that reads only after it has sent all learns why it was refused.
func TestListener_NamesTheLimit(t *testing.T) {
	atDoor(t, func(t *testing.T, d *door) {
		c, _ := d.greet(stranger)
		_, err := c.Do(&ricci.Request{Function: ricci.Authenticate, Password: strings.Repeat("x", 1<<20)})
		if err == nil || !strings.Contains(err.Error(), sizelimit.RicciFirst.Err().Error()) {
			t.Errorf("got %v", err)
		}
	})
}
