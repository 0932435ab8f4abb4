package libvirtcmd

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/haobox/haobox/applets/feature/libvirt"
)

// virshEvents are lines in the format of virsh 9.0, with and without --timestamp.
const virshEvents = `event 'lifecycle' for domain 'n1': Suspended Paused
event 'lifecycle' for domain 'n1': Stopped Saved
event 'lifecycle' for domain 'n1': Stopped Migrated
event 'lifecycle' for domain 'n1': Crashed Crashloaded
event 'lifecycle' for domain 'stranger': Stopped Shutdown
event 'lifecycle' for domain 'n2': Crashed Panicked
2026-12-24 10:00:00.123+0000: event 'lifecycle' for domain 'n3': Stopped Destroyed
`

// virshVotes returns the votes in an output of virsh.
func virshVotes(text string) (votes []string) {
	for line := range strings.Lines(text) {
		if q, ok := libvirt.ParseEvent(strings.TrimSpace(line)); ok {
			votes = append(votes, string(q.Verb)+" "+q.Name)
		}
	}
	return votes
}

func TestVirshVote(t *testing.T) {
	if diff := cmp.Diff([]string{"off stranger", "failed n2", "off n3"}, virshVotes(virshEvents)); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}
