package resource

import (
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/haobox/haobox/conf"
)

// forgotten reports a step of the guide that was left out.
func forgotten(t *testing.T, step int, format string, args ...any) {
	t.Helper()
	t.Errorf(`%s; see step %d of "Add a placement rule" in docs/design.md`,
		fmt.Sprintf(format, args...), step)
}

// projectText returns the text of the project's files that match a pattern, without Go tests.
func projectText(t *testing.T, pattern string) string {
	t.Helper()
	files, _ := filepath.Glob("../../" + pattern)
	if len(files) == 0 {
		t.Fatalf("no file matches %s", pattern)
	}
	var all strings.Builder
	for _, file := range slices.DeleteFunc(files, func(f string) bool { return strings.HasSuffix(f, "_test.go") }) {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		all.Write(text)
	}
	return all.String()
}

func TestConstraints_AgreeWithMetadata(t *testing.T) {
	t.Parallel()
	for _, name := range ConstraintNames() {
		if p := Builtin().Find("service").Param(name); p == nil || !p.Reconfig {
			forgotten(t, 1, `service.sh.xml lacks the parameter %s with reconfig="1", or rules.go is outdated`, name)
		}
	}
	text, _ := conf.AgentMetadata("service.sh")
	rule, _, err := ParseRule("service.sh", text)
	if err != nil {
		t.Fatal(err)
	}
	restarting := []string{"name", "nfslock", "nfs_client_cache", "copies"}
	for _, p := range rule.Params {
		if !slices.Contains(steering, p.Name) && !slices.Contains(restarting, p.Name) {
			forgotten(t, 2, "%s is not in ConstraintAttrs or steering, so adding it restarts the service", p.Name)
		}
	}
}

func TestConstraints_FieldsReachARule(t *testing.T) {
	t.Parallel()
	table := projectText(t, "conf/resource/constraints.go")
	rules := projectText(t, "applets/rgmanager/scheduler/*.go") +
		projectText(t, "applets/rgmanager/state/constraint.go")
	keys := map[string]bool{}
	for field := range reflect.TypeFor[Constraints]().Fields() {
		key, options, _ := strings.Cut(field.Tag.Get("cbor"), ",")
		if keys[key] || options != "keyasint,omitempty" {
			forgotten(t, 2, `Constraints.%s needs a tag cbor:"N,keyasint,omitempty" with a new number`, field.Name)
		}
		keys[key] = true
		use := regexp.MustCompile(`\b[a-z]\w*\.` + field.Name + `\b`)
		if !use.MatchString(table) {
			forgotten(t, 2, "no row of ConstraintAttrs fills Constraints.%s", field.Name)
		}
		if !use.MatchString(rules) {
			forgotten(t, 3, "no rule reads Constraints.%s", field.Name)
		}
	}
}

func TestConstraints_AreTestedAndDocumented(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		step           int
		files, mention string
	}{
		{4, "applets/rgmanager/executor/testdata/scenarios/*.txt", `<(service|vm) [^>]*\b%s="`},
		{5, "man/cluster.conf.5", `(?m)^\.(It )?Ic %s\b`},
	} {
		text := projectText(t, tc.files)
		for _, name := range ConstraintNames() {
			if !regexp.MustCompile(fmt.Sprintf(tc.mention, name)).MatchString(text) {
				forgotten(t, tc.step, "the attribute %s is missing from %s", name, tc.files)
			}
		}
	}
}
