package agentproto

import (
	"slices"
	"testing"

	"github.com/haobox/haobox/platform/platformtest"
)

func TestFromFile(t *testing.T) {
	t.Parallel()
	options := []Option{{Name: "all_systems", Kind: Boolean}, {Name: "username", Kind: String}}
	v, err := FromFile(options, "f", []byte("\ufeffAll-Systems = 1 # both\r\nusername=HA#1\r\nall_system=1\r\n"))
	if err != nil {
		t.Fatal(err)
	}
	warnings := []string{`f:3: "all_system": there is no such option; the line is ignored`}
	if !v.Bool("all_systems") || v.Text("username") != "HA#1" || !slices.Equal(v.Warnings, warnings) {
		t.Errorf("got %+v", v)
	}
}

func TestFromText_FileFromAnEditor(t *testing.T) {
	t.Parallel()
	options := []Option{{Name: "action", Kind: String}, {Name: "password", Kind: String}}
	for name, file := range platformtest.Saved("password=a #ü\naction=status\n") {
		v, err := FromText(options, []byte(file))
		if err != nil {
			t.Errorf("%s: %v", name, err)
		} else if v.Text("password") != "a #ü" || v.Text("action") != "status" || v.Notes != nil {
			t.Errorf("%s: got %q, with the notes %q", name, v.set, v.Notes)
		}
	}
}
