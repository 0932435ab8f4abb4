//go:build linux

package daemon

import (
	"github.com/haobox/haobox/internal/statuspage"
	"github.com/haobox/haobox/internal/util/statefile"
	"github.com/haobox/haobox/platform"
)

// ProblemsFile is where rgmanager records the cluster's current problems and since when it has seen them. Commands
// read it, and so does rgmanager after a restart.
var ProblemsFile = statefile.JSON[statuspage.Memory]{Path: RunDir + "/rgmanager.problems", Mode: statefile.Private}

// ReadProblems reads ProblemsFile. It returns nil if the file is missing or damaged. That is not an error: the
// problems are found again, and count as new.
func ReadProblems(env platform.Env) statuspage.Memory {
	m, _ := ProblemsFile.Read(env.FS)
	return m
}
