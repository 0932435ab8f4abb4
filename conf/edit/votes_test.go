package edit_test

import (
	"fmt"
	"testing"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/edit"
)

func TestFitVotes(t *testing.T) {
	t.Parallel()
	const two = `<cman two_node="1" expected_votes="1"/>`
	for _, tt := range []struct {
		name, head string
		votes      []int
		want       edit.Votes
		quorum     int
	}{
		{"one node", two, []int{1}, edit.Votes{}, 1},
		{"a second node", "", []int{1, 1}, edit.Votes{TwoNode: true, Expected: 1}, 1},
		{"a third node", two, []int{1, 1, 1}, edit.Votes{}, 2},
		{"two of three are left", `<cman expected_votes="3"/>`, []int{1, 1},
			edit.Votes{TwoNode: true, Expected: 1}, 1},
		{"a fourth node", `<cman expected_votes="3"/>`, []int{1, 1, 1, 1}, edit.Votes{}, 3},
		{"unequal votes", "", []int{2, 1}, edit.Votes{}, 2},
		{"two and a disk", `<quorumd label="q"/>`, []int{1, 1}, edit.Votes{Expected: 3}, 2},
		{"three and a disk", `<cman expected_votes="3"/><quorumd label="q"/>`, []int{1, 1, 1},
			edit.Votes{Expected: 5}, 3},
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
		if got := edit.VotesOf(c); got != tt.want || c.Quorum(0) != tt.quorum {
			t.Errorf("%s: got %+v and quorum %d, want %+v and %d", tt.name, got, c.Quorum(0), tt.want, tt.quorum)
		}
	}
}
