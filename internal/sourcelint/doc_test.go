// Package sourcelint has only tests. They check the rules of this project that neither the compiler nor golangci-lint
// knows: who may import what, and which calls, names and ports belong in one place.
package sourcelint

import "os"

// top is the top folder of the project. The rules name all files from there. The tests do not change into it, because
// the go command would then not see what they read, and report a cached pass after a file has changed.
const top = "../../"

var tree = os.DirFS(top)
