package edit_test

import (
	"fmt"
	"testing"

	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/config/edit"
)

func TestFitVotes(t *testing.T) {
	t.Parallel()
	const two = `<cman two_node="1" expected_votes="1"/>`
	for _, tt := range []struct {
		name, head string
		votes      []int
		want       string
	}{
		{"one node", two, []int{1}, "false 0 quorum 1"},
		{"a second node", "", []int{1, 1}, "true 1 quorum 1"},
		{"a third node", two, []int{1, 1, 1}, "false 0 quorum 2"},
		{"two of three are left", `<cman expected_votes="3"/>`, []int{1, 1}, "true 1 quorum 1"},
		{"a fourth node", `<cman expected_votes="3"/>`, []int{1, 1, 1, 1}, "false 0 quorum 3"},
		{"unequal votes", "", []int{2, 1}, "false 0 quorum 2"},
		{"two and a disk", `<quorumd label="q"/>`, []int{1, 1}, "false 3 quorum 2"},
		{"three and a disk", `<cman expected_votes="3"/><quorumd label="q"/>`, []int{1, 1, 1}, "false 5 quorum 3"},
	} {
		text := `<cluster name="c" config_version="1">` + tt.head + "<clusternodes>"
		for i, votes := range tt.votes {
			text += fmt.Sprintf(`<clusternode name="n%d" nodeid="%[1]d" votes="%d"/>`, i+1, votes)
		}
		doc, err := config.Parse("cluster.conf", []byte(text+"</clusternodes></cluster>"))
		if err != nil {
			t.Fatal(err)
		}
		edit.FitVotes(doc)
		c := config.Decode(doc)
		if got := fmt.Sprint(c.Cman.TwoNode, c.Cman.ExpectedVotes, " quorum ", c.Quorum(0)); got != tt.want {
			t.Errorf("%s: got %q, want %q", tt.name, got, tt.want)
		}
	}
}
