//go:build linux

package daemon

import (
	"encoding/json"

	"github.com/haobox/haobox/internal/statuspage"
	"github.com/haobox/haobox/platform"
)

// ProblemsFile is where rgmanager records the cluster's current problems and since when it has seen them. Commands
// read it, and so does rgmanager after a restart.
const ProblemsFile = RunDir + "/rgmanager.problems"

// ReadProblems reads ProblemsFile. It returns nil if the file is missing or damaged. That is not an error: the
// problems are found again, and count as new.
func ReadProblems(env platform.Env) (m statuspage.Memory) {
	text, err := env.FS.ReadFile(ProblemsFile)
	if err != nil {
		return nil
	}
	if err := json.Unmarshal(text, &m); err != nil {
		return nil
	}
	return m
}
