package util_test

import (
	"testing"

	"github.com/haobox/haobox/internal/util/suggest"
)

func TestClosest(t *testing.T) {
	t.Parallel()
	choices := []string{"start", "stop", "status", "service", "node", "n1"}
	for word, want := range map[string]string{
		"stauts": "status", "sotp": "stop", "servce": "service", "serv": "service", "nodes": "node", "STOP": "stop",
		"n2": "n1", "x": "", "": "", "fence": "",
	} {
		if got := suggest.Closest(word, choices); got != want {
			t.Errorf("Closest(%q) = %q, want %q", word, got, want)
		}
	}
}
