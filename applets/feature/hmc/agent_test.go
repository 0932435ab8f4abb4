package hmc

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/haobox/haobox/applets/fence_zvm/hmcsim"
	"github.com/haobox/haobox/internal/agentproto"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster/fence"
	"github.com/haobox/haobox/platform/platformtest"
)

const password = "s3cr3t"

// rig is a simulated HMC behind real TLS, on a clock that never waits.
type rig struct {
	t       *testing.T
	env     *platformtest.Env
	hmc     *hmcsim.HMC
	address string
}

// newRig starts an HMC. before, if set, sees each request first.
func newRig(t *testing.T, before func(*hmcsim.HMC, *http.Request)) *rig {
	r := &rig{t: t, env: platformtest.NewEnv(t)}
	r.hmc = hmcsim.New(hmcsim.Config{
		JobTime: 20 * time.Second, Lag: 4 * time.Second,
		Users: []hmcsim.User{
			{Name: "fencer", Password: password, Tasks: hmcsim.Tasks()},
			{Name: "watcher", Password: password, Objects: []string{"C/LP1"}},
		},
		CPCs: []hmcsim.CPC{
			{Name: "C", LPARs: []hmcsim.LPAR{{Name: "LP1"}, {Name: "LP2", Off: true},
				{Name: "AUTO", Off: true, LoadOnActivate: true}}},
			{Name: "D", DPM: true, LPARs: []hmcsim.LPAR{{Name: "web (1)"}, {Name: "db", Off: true}}},
		},
	}, r.env.Clock, func(context.Context, hmcsim.LPAR, hmcsim.Effect) error { return nil })
	t.Cleanup(r.hmc.Close)
	s := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		if before != nil {
			before(r.hmc, req)
		}
		r.hmc.ServeHTTP(w, req)
	}))
	s.Config.ErrorLog = log.New(io.Discard, "", 0)
	s.StartTLS()
	t.Cleanup(s.Close)
	r.address = s.Listener.Addr().String()
	return r
}

// do carries out commands such as "status C/LP1 exceptions", with semicolons between them, and lets the lag pass.
func (r *rig) do(commands string) {
	r.t.Helper()
	for command := range strings.SplitSeq(commands, ";") {
		w := append(strings.Fields(command), "", "", "")
		if w[0] == "" {
			continue
		}
		err := r.hmc.Do(r.t.Context(), hmcsim.Command{Do: w[0], Target: w[1], Status: w[2]})
		if err != nil {
			r.t.Fatal(err)
		}
		_ = r.env.Clock.Sleep(r.t.Context(), time.Minute)
	}
}

// run runs an agent with key=value options, with semicolons between them. It returns the exit status and all output.
func (r *rig) run(agent, options string) string {
	r.t.Helper()
	var line agentproto.CommandLine
	all := "ip=" + r.address + ";ssl_insecure=;username=fencer;password=" + password + ";" + options
	for option := range strings.SplitSeq(all, ";") {
		name, value, _ := strings.Cut(option, "=")
		line.Settings = append(line.Settings, agentproto.Setting{Name: name, Value: value})
	}
	env, out := r.env.Env, &platformtest.Buffer{}
	env.Stdout, env.Stderr = out, out
	status := Agent{Name: agent}.Run(r.t.Context(), env, &line)
	if strings.Contains(out.String(), password) {
		r.t.Errorf("safety rule: the password is in the output:\n%s", out)
	}
	return fmt.Sprint(status, " ", out)
}

// loaded returns the first three letters of the partitions that really have a system in them.
func (r *rig) loaded() string {
	var names []string
	for _, p := range r.hmc.Status().Partitions {
		if p.Loaded {
			names = append(names, p.Name[2:min(5, len(p.Name))])
		}
	}
	return strings.Join(names, " ")
}

func (r *rig) expect(got, pattern string) {
	r.t.Helper()
	if !regexp.MustCompile("(?s)^" + pattern).MatchString(got) {
		r.t.Errorf("got %q, want %q", got, pattern)
	}
}

func TestPower(t *testing.T) {
	t.Parallel()
	const both, off, stop = "LP1 web", "action=off;plug=C/LP1", "action=off;plug=D/web (1)"
	for _, tc := range []struct{ name, before, options, want, loaded string }{
		{"status on", "", "action=status;plug=C/LP1", "0 Status: ON\n$", both},
		{"status off", "", "action=status;plug=D/db", "2 Status: OFF\n$", both},
		{"exceptions is on", "status C/LP1 exceptions", "action=status;plug=C/LP1", "0 Status: ON", both},
		{"degraded is on", "status D/db degraded", "action=status;plug=D/db", "0 Status: ON", both},
		{"acceptable is on", "status C/LP1 acceptable", "action=status;plug=C/LP1", "0 Status: ON", both},
		{"a reservation error", "status D/db reservation-error", "action=off;plug=D/db", "0 .*Already OFF", both},
		{"no communication", "status D/db communications-not-active", "action=off;plug=D/db", "1 .*neither on", both},
		{"not operating is on", "pause C/LP1", "action=status;plug=C/LP1", "0 Status: ON", both},
		{"the other mode's off", "status C/LP1 stopped", off, "1 .*neither on nor off", both},
		{"status check", "status D/db status-check", "action=status;plug=D/db", "1 .*neither on nor off", both},
		{"an old off", "status C not-communicating;activate C/LP2;load C/LP2", "action=off;plug=C/LP2",
			`1 .*correct plug status.*"not-communicating"`, "LP1 LP2 web"},
		{"a pattern is not a name", "", "action=off;plug=C/LP.", "1 .*sees 0 with that name", both},
		{"case matters", "", "action=off;plug=c/LP1", "1 .*find the CPC c", both},
		{"no CPC", "", "action=off;plug=LP1", "1 .*not CPC/PARTITION", both},
		{"off", "", off + ";verbose_level=2", "0 .*Success: Powered OFF\n$", "web"},
		{"off already", "", "action=off;plug=C/LP2", "0 Success: Already OFF\n$", both},
		{"off with DPM", "", "action=off;plug=D/web (1)", "0 Success: Powered OFF", "LP1"},
		{"off of a paused LPAR", "pause C/LP1", off, "0 Success: Powered OFF", "web"},
		{"a stop ends in terminated", "fault terminated", stop, "0 Success: Powered OFF", "LP1"},
		{"so does the second", "fault terminated;fault terminated", stop, "0 Success: Powered OFF", "LP1"},
		{"so do all", strings.Repeat("fault terminated;", maxTurns), stop, `1 .*power OFF.*"terminated"`, "LP1"},
		{"a stop without the job", "fault terminated", stop + ";operation_timeout=0", "0 Success", "LP1"},
		{"it keeps stopping", "status D/db stopping", "action=off;plug=D/db", `1 .*wait: gave up.*"stopping"`, both},
		{"off of two", "", "action=off;plug=C/LP1,D/web (1)", "0 Success: Powered OFF", ""},
		{"off without the job", "", off + ";operation_timeout=0", "0 Success: Powered OFF", "web"},
		{"busy", "fault busy;fault busy", off, "0 Success: Powered OFF", "web"},
		{"the session expires", "fault expire", off, "0 Success: Powered OFF", "web"},
		{"the answer is lost", "fault lost-answer", off, "0 Success: Powered OFF", "web"},
		{"the request is lost", "fault lost-answer;fault job-fails", off, "0 Success: Powered OFF", "web"},
		{"the job fails", "fault job-fails", off, "1 .*500.263", both},
		{"the job lies", "fault job-lies", off + ";power_timeout=30", "1 .*waiting to power OFF", both},
		{"no task", "", off + ";username=watcher", "1 .*correct privileges.*403.1", both},
		{"no object", "", "action=off;plug=C/LP2;username=watcher", "1 .*sees 0 with that name", both},
		{"on", "", "action=on;plug=C/LP2", "0 Success: Powered ON\n$", "LP1 LP2 web"},
		{"on already", "", "action=on;plug=C/LP1", "0 Success: Already ON", both},
		{"on with DPM", "", "action=on;plug=D/db", "0 Success: Powered ON", "LP1 web db"},
		{"on after a reservation error", "status D/db reservation-error", "action=on;plug=D/db",
			"0 Success: Powered ON", "LP1 web db"},
		{"on of a paused partition", "start D/db;pause D/db", "action=on;plug=D/db;retry_on=0",
			"0 Success: Powered ON", "LP1 web db"},
		{"on by the profile", "", "action=on;plug=C/AUTO;load_on_activate=", "0 Success", "LP1 AUT web"},
		{"the profile does not load", "", "action=on;plug=C/LP2;load_on_activate=;power_timeout=30;retry_on=0",
			"1 .*waiting to power ON", both},
		{"on at the second attempt", "fault job-fails", "action=on;plug=C/LP2", "0 Success", "LP1 LP2 web"},
		{"reboot", "", "plug=C/LP1,D/db", "0 Success: Rebooted\n$", "LP1 web db"},
		{"a reboot has fenced without on", "fault job-fails", "plug=C/LP2;retry_on=0",
			"0 .*WARNING.*Success: Rebooted", both},
		{"a lost request holds the start back", "fault lost-answer", "plug=C/LP1;operation_timeout=0",
			"0 .*waiting up to .*Success: Rebooted", both},
		{"or leaves it to fenced", "fault lost-answer", "plug=C/LP1;defer_on=1",
			"0 .*switched on later.*Success: Rebooted", "web"},
		{"a reboot fails without off", "fault job-fails", "plug=C/LP1", "1 ", both},
		{"monitor", "", "action=monitor", "0 $", both},
		{"list", "", "action=list;username=watcher", "0 C/LP1,LP1\n$", both},
		{"list-status", "status D status-check", "action=list-status",
			"0 C/AUTO,AUTO,off\nC/LP1,LP1,on\nC/LP2,LP2,off\nD/db,db,UNKNOWN\n", both},
		{"validate-all with Pacemaker's plug", "", "action=validate-all;plug=node1;ip=nowhere.invalid", "0 $", both},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			r := newRig(t, nil)
			r.do(tc.before)
			r.expect(r.run(Power, tc.options), tc.want)
			if got := r.loaded(); got != tc.loaded {
				t.Errorf("these partitions run: %q, want %q", got, tc.loaded)
			}
			if s := r.hmc.Status(); s.Sessions != 0 {
				t.Errorf("%d sessions are left", s.Sessions)
			}
		})
	}
}

// TestHost_OnlyReads gives fence_ibmz_host a user who may do everything.
func TestHost_OnlyReads(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct{ before, options, want string }{
		{"", "plug=C/LP1", "1 .*its guests may be running"},
		{"", "plug=C/LP2", "0 Success: Already OFF\n$"},
		{"", "plug=D/db;action=off", "0 Success: Already OFF\n$"},
		{"", "plug=C/LP2,C/LP1", "1 .*C/LP1 has the status"},
		{"", "plug=C/LP2;action=on", "0 Success: Nothing to do\n$"},
		{"", "plug=C/LP2;action=status", "2 Status: OFF"},
		{"", "plug=C/LP1;action=status", "0 Status: ON"},
		{"pause C/LP1", "plug=C/LP1", `1 .*"not-operating", which is not off.*deactivate`},
		{"status D/db stopping", "plug=D/db", "1 "},
		{"status D/db terminated", "plug=D/db", "1 .*which is not off"},
		{"status D/db reservation-error", "plug=D/db", "0 Success: Already OFF"},
		{"status C not-communicating", "plug=C/LP2", "1 .*cannot see"},
	} {
		r := newRig(t, nil)
		r.do(tc.before)
		r.expect(r.run(Host, tc.options), tc.want)
		if n := r.hmc.Status().Operations; n != 0 {
			t.Errorf("safety rule: %s has sent %d operations", tc.options, n)
		}
	}
}

// TestOn_SystemDoesNotBoot: a partition that pauses after each start is not stopped and started without end.
func TestOn_SystemDoesNotBoot(t *testing.T) {
	t.Parallel()
	r := newRig(t, func(h *hmcsim.HMC, req *http.Request) {
		if req.Method == "DELETE" && strings.HasPrefix(req.URL.Path, "/api/jobs/") {
			_ = h.Do(req.Context(), hmcsim.Command{Do: "pause", Target: "D/db"}) // It fails after a stop.
		}
	})
	r.expect(r.run(Power, "action=on;plug=D/db;retry_on=0"), `1 .*power ON.*start: gave up.*"paused"`)
	if n := r.hmc.Status().Operations; n != 1 {
		t.Errorf("the agent has sent %d operations, want 1", n)
	}
}

// TestOff_LinkLostBetweenQuestions lets the HMC lose the machine after it has called it reachable.
func TestOff_LinkLostBetweenQuestions(t *testing.T) {
	t.Parallel()
	r := newRig(t, func(h *hmcsim.HMC, req *http.Request) {
		if strings.HasSuffix(req.URL.Path, "/logical-partitions") {
			_ = h.Do(req.Context(), hmcsim.Command{Do: "status", Target: "C", Status: "not-communicating"})
		}
	})
	r.expect(r.run(Host, "plug=C/LP2"), "1 .*cannot see")
}

func TestPacemaker_SendsARejectedPasswordOnce(t *testing.T) {
	t.Parallel()
	r := newRig(t, nil)
	r.env.Vars["PCMK_service"] = "pacemaker-fenced"
	r.expect(r.run(Power, "action=monitor;password=old"), "1 .*the logon was refused")
	r.expect(r.run(Power, "action=monitor;password=old"), "1 .*is not sent again")
	r.expect(r.run(Power, "action=monitor"), "0 ")
}

func TestSeveralHMCs(t *testing.T) {
	t.Parallel()
	first, second := newRig(t, nil), newRig(t, nil)
	ip := "plug=C/LP2;ip=127.0.0.1:1," + first.address + "," + second.address
	first.do("status C not-communicating")
	first.expect(first.run(Host, ip), "0 Success")
	second.do("status C status-check")
	first.expect(first.run(Host, ip), `1 .*no connection.*"not-communicating".*"status-check"`)

	first.expect(first.run(Host, ip+";password=wrong"), "1 .*Unable to connect/login.*logon was refused")
	if a, b := first.hmc.Status().Refused, second.hmc.Status().Refused; a != 1 || b != 0 {
		t.Errorf("the HMCs have refused %d and %d logons, want 1 and 0", a, b)
	}
}

func TestDriver_Account(t *testing.T) {
	t.Parallel()
	r := newRig(t, nil)
	for _, tc := range []struct {
		options string
		want    api.LoginVerdict
	}{
		{"ssl_insecure=1\npasswd=" + password, api.VerdictAccepted},
		{"ssl_insecure=1\npasswd=wrong", api.VerdictRefused},
		{"passwd=wrong", api.VerdictUnknown}, // The certificate is not trusted, so the password is not sent.
	} {
		options := []byte("login=fencer\nipaddr=" + r.address + "\n" + tc.options)
		got, err := Driver{}.Account(t.Context(), r.env.Env, "/usr/sbin/"+Host, options).Try(t.Context())
		if got != tc.want || errors.Is(err, errRefused) != (tc.want == api.VerdictRefused) {
			t.Errorf("%q: got %v and %v, want %v", tc.options, got, err, tc.want)
		}
		if (Driver{}).Account(t.Context(), r.env.Env, "fence_zvmip", options) != nil {
			t.Error("there is an account for fence_zvmip")
		}
	}
	if n := r.hmc.Status().Refused; n != 1 {
		t.Errorf("the HMC has refused %d logons, want 1", n)
	}
}

// FuzzDecode checks that only the status of a success gives a result.
func FuzzDecode(f *testing.F) {
	f.Add(200, []byte(`{"name":"LP1","status":"not-activated"}`))
	f.Add(403, []byte(`{"reason":5,"status":"not-activated"}`))
	f.Fuzz(func(t *testing.T, status int, text []byte) {
		var o object
		err := decode(status, text, &o)
		if (status < 200 || status > 299) && (err == nil || o != object{}) {
			t.Errorf("status %d gives %+v and %v", status, o, err)
		}
	})
}

func TestAgent_TellsCause(t *testing.T) {
	t.Parallel()
	r := newRig(t, nil)
	r.env.Vars[agentproto.CauseVariable] = "1"
	for options, want := range map[string]fence.Cause{
		"action=status":               0,
		"action=status;password=bad":  fence.CauseLogonRefused,
		"action=off;username=watcher": fence.CausePrivileges,
	} {
		said := r.run(Power, "plug=C/LP1;"+options)
		if !strings.HasSuffix(said, fmt.Sprintf("\n%s=%d\n", agentproto.CauseVariable, want)) {
			t.Errorf("%s: %q, want the cause %d", options, said, want)
		}
	}
}
