package rgtools

import (
	"bytes"
	"io"
	"strings"

	"github.com/haobox/haobox/conf/config"
)

// printRedacted prints resources without their passwords, because people send rg_test's output to others when they ask
// for help. The agents still get the real values. write prints the list or tree in what, with a line "NAME = VALUE"
// for each attribute.
func printRedacted[T any](t *rgTestCmd, write func(io.Writer, T), what T) {
	var b bytes.Buffer
	write(&b, what)
	for line := range strings.Lines(b.String()) {
		name, value, _ := strings.Cut(line, " = ")
		name = strings.TrimSpace(name)
		const anyResourceType = ""
		if value != "" && config.Sensitive(anyResourceType, name) {
			line = strings.Replace(line, value, "***\n", 1) // value includes the newline.
		}
		// The redactor knows the secrets of the files that were read, and hides them in other places, too.
		t.out.WriteString(t.redactor.Text(line))
	}
}
