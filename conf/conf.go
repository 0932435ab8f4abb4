// Package conf embeds the metadata of the resource agents and the description of luci's API in the binary. Its folder
// also has files that are only installed, such as cluster.rng, the grammar of cluster.conf.
//
// That grammar follows from the metadata. After a change of agents/*.xml, run go generate: the tests below rewrite it
// and everything else that shows the metadata.
package conf

//go:generate go test ./resource -run TestBuiltin_Table -update
//go:generate go test ./resource ./config -update
//go:generate go test -tags integration ../applets/haobox/config/explain ../applets/rgmanager/cmd/rgtools -update
//go:generate go test ../applets/luci -run TestOpenAPI -update
//go:generate go test ../man -update
//go:generate go test ../applets/internal/doctest -run TestCommands -update

import (
	"embed"
	"io/fs"
	"strings"
)

// OpenAPI describes luci's API. It is made from luci's table of operations, and from the types and their comments.
//
//go:embed openapi.json
var OpenAPI string

//go:embed agents/*.xml
var agents embed.FS

// AgentNames returns the programs of the resource agents ("ip.sh"), sorted.
func AgentNames() []string {
	files, err := fs.ReadDir(agents, "agents")
	if err != nil {
		panic(err) // the folder is part of the program
	}
	names := make([]string, len(files))
	for i, f := range files {
		names[i] = strings.TrimSuffix(f.Name(), ".xml")
	}
	return names
}

// AgentMetadata returns the metadata of a resource agent by the name of its
// program, and false for an unknown one.
func AgentMetadata(program string) ([]byte, bool) {
	text, err := agents.ReadFile("agents/" + program + ".xml")
	return text, err == nil
}
