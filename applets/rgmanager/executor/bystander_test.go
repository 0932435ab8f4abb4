package executor_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// The attributes of a service that never runs change nothing for the others. The story has what once depended on them:
// the order of the services, the spreading of guests, and a refresh after a stop.
func TestBystander(t *testing.T) {
	t.Parallel()
	const story = `nodes a b
		rm
		<service name="app" depend="service:db"/>
		<vm name="one"/>
		<vm name="two"/>
		<service name="web" priority="9"/>
		<service name="db" priority="1"/>
		<service name="bystander" autostart="0" %s/>
		end
		start a b
		ask a stop service:web
		ask a refresh service:web
		show
		why service:app`
	played := func(attributes string) string {
		p := newPlay(t)
		p.run(fmt.Sprintf(story, attributes))
		return p.out.String()
	}
	want := played("")
	if strings.Count(want, "Service service:web started") != 1 {
		t.Errorf("web must start once, and stay stopped after the refresh:\n%s", want)
	}
	for _, attributes := range []string{`on_standby="stop"`, `recovery="fence"`, `uses="cpu=1"`,
		`prefer="site=east"`} {
		if diff := cmp.Diff(want, played(attributes)); diff != "" {
			t.Errorf("with %s (-want +got):\n%s", attributes, diff)
		}
	}
}
