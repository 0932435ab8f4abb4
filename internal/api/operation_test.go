package api_test

import (
	"testing"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/platform/platformtest"
)

func TestCheckKeys_UnreadableRecord(t *testing.T) {
	t.Parallel()
	files := platformtest.NewEnv(t).FS
	if err := api.CheckKeys(files, "c"); err != nil {
		t.Errorf("without a record: %v", err)
	}
	if err := files.MkdirAll(api.OperationsFile, 0o700); err != nil { // Not even root can read a directory as a file.
		t.Fatal(err)
	}
	if api.CheckKeys(files, "c") == nil {
		t.Error("the check passes although the record cannot be read")
	}
}
