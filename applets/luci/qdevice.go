// This file has the page Quorum Device, and its button that removes the device.

package luci

import (
	"errors"
	"fmt"

	"github.com/haobox/haobox/applets/haobox/nodeapi/clusterops"
	"github.com/haobox/haobox/applets/haobox/quorum/qdevice"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/util/phrase"
)

// quorumDevicePage is "haobox quorum device status". luci cannot add a device, because that takes a login as root on
// the machine that signs the cluster's certificate.
func (r configPages) quorumDevicePage() error {
	p := &page{
		Title: "Quorum Device", Tab: "quorum-device",
		Lead: "corosync-qnetd on another machine decides which half of a split cluster keeps quorum.", Live: true,
	}
	q := r.scope.state.conf.Qdevice
	if q == nil {
		text := `This cluster has no quorum device. To add one, run "haobox quorum device add HOST" on a node.`
		if r.scope.state.conf.Quorumd != nil {
			text = "This cluster has a quorum disk, so it cannot also have a quorum device."
		}
		p.Notices = []notice{{idle, text}}
		return r.show(p)
	}
	c := &card{Title: q.Host, Buttons: r.buttons.offer("Remove", "remove-quorum-device"),
		Help: fmt.Sprintf("Port %d, algorithm %s, %s, TLS %s.",
			q.Port, q.Algorithm, phrase.Count(q.Votes, "vote"), q.TLS)}
	for i := range c.Buttons {
		c.Buttons[i].Style = danger
	}
	s, err := askContact(r.scope, qdevice.GetStatus, none{})
	if err != nil {
		c.Notices = []notice{{unknown, sentence(err)}}
	} else {
		c.Head = []string{"Member", "Status"}
	}
	if s.Fault != "" { // After an error, s is empty, so this and the loops below add nothing.
		c.Notices = []notice{{bad, r.scope.redact(sentence(errors.New(s.Fault)))}}
	}
	for _, name := range s.NotVoting {
		c.add(r.scope.link("nodes", name), cell{Level: bad, Text: "Does not have its vote"})
	}
	for _, name := range s.Voting {
		c.add(r.scope.link("nodes", name), cell{Level: good, Text: "Has its vote"})
	}
	p.Cards = []*card{c}
	return r.show(p)
}

// removeQuorumDevice asks the user to confirm, and then has a node remove the device at once.
func (r configPages) removeQuorumDevice() error {
	const title = "Remove the quorum device"
	if !r.confirmed(noWord) {
		return r.confirm(&page{Title: title + "?", Tab: "quorum-device", Form: &form{
			Intro:  "The cluster keeps running, but only the votes of its nodes will count.",
			Button: "Remove", Back: r.scope.url("quorum-device"),
		}}, noWord)
	}
	return press(r.scope, qdevice.Remove,
		order[api.Change]{title: title, doing: "removing", button: "Remove", tab: "quorum-device", patient: true},
		clusterops.ChangeOptions{Reason: "luci: " + title})
}
