//go:build linux

package daemon

import (
	"encoding/json"

	"github.com/haobox/haobox/internal/statuspage"
	"github.com/haobox/haobox/platform"
)

// ProblemsFile is where rgmanager keeps its statuspage.Memory, for commands and for its next process.
const ProblemsFile = RunDir + "/rgmanager.problems"

// ReadProblems reads ProblemsFile. If that fails, nobody knows since when there are problems.
func ReadProblems(env platform.Env) (m statuspage.Memory) {
	if text, err := env.FS.ReadFile(ProblemsFile); err != nil || json.Unmarshal(text, &m) != nil {
		return nil
	}
	return m
}
