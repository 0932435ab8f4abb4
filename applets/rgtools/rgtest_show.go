package rgtools

import (
	"bytes"
	"io"
	"strings"

	"github.com/haobox/haobox/internal/clusterconf"
)

// showRgTest prints resources without their passwords: what rg_test says is sent to
// others who are to help. Agents get them anyway.
func showRgTest[T any](to *bytes.Buffer, write func(io.Writer, T), what T) {
	var b bytes.Buffer
	write(&b, what)
	for line := range strings.Lines(b.String()) {
		name, value, _ := strings.Cut(line, " = ")
		if name = strings.TrimSpace(name); value != "" && clusterconf.Password("", name) {
			line = strings.Replace(line, value, "***\n", 1)
		}
		to.WriteString(clusterconf.WithoutPasswords(line))
	}
}
