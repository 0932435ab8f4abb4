package agents

import (
	"log/slog"
	"path"
	"strings"

	"github.com/haobox/haobox/platform"
)

// ExitReason begins the line in which an OCF agent says why it fails (OCF resource agent API 1.1, "Output").
const ExitReason = "ocf-exit-reason:"

// OutputFile is where the output of a resource's server goes.
func OutputFile(typ, name string) string {
	return logRoot + "/" + typ + "/" + typ + ":" + strings.ReplaceAll(name, "/", "_") + ".log"
}

// openOutput opens an OutputFile for appending.
func openOutput(fs platform.FS, file string) (platform.File, error) {
	if err := fs.MkdirAll(path.Dir(file), 0o755); err != nil {
		return nil, err
	}
	return fs.OpenFile(file, appendFlags, 0o640)
}

// LateOutput returns the platform.Cmd.LateOutput for the programs of a resource.
func LateOutput(fs platform.FS, typ, name string) func() platform.File {
	return func() platform.File {
		f, err := openOutput(fs, OutputFile(typ, name))
		if err != nil {
			return nil // the server matters more than its output
		}
		return f
	}
}

// parseOCFLogLine splits a line of ocf_log: "ERROR: text", perhaps with a date in front.
func parseOCFLogLine(line string) (level slog.Level, text string, ok bool) {
	head, text, found := strings.Cut(line, ": ")
	word := head[strings.LastIndexAny(head, " _")+1:]
	level, known := platform.ParseLevel(word)
	return level, text, found && known && len(word) > 1 && (word == head || word == strings.ToUpper(word))
}

// failureLine is the line that tells best why a program failed: its last exit reason,
// else its last error, else its last line.
type failureLine struct {
	text string
	rank int
}

func (w *failureLine) consider(line string) {
	next := failureLine{line, 0}
	if text, ok := strings.CutPrefix(line, ExitReason); ok {
		next = failureLine{strings.TrimSpace(text), 2}
	} else if level, text, ok := parseOCFLogLine(line); ok && level >= platform.LevelErr {
		next = failureLine{text, 1}
	}
	if next.text != "" && next.rank >= w.rank {
		*w = next
	}
}

// reasonSuffix is the end of a message about a failure: the text of Stream, if there is one.
func (o Output) reasonSuffix() string {
	if o.Text == "" {
		return ""
	}
	return ": " + o.Text
}
