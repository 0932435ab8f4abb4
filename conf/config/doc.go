// Package config parses, validates and edits cluster.conf(5). It has the grammar and the default values, and its edits
// keep the comments and the order of a file.
//
//	doc, err := config.Parse("/etc/cluster/cluster.conf", text)
//	report := config.Validate(doc, config.Options{})
//	cfg := config.Decode(doc)
//
// Validate reports all faults of a file in one run. Decode returns the values for the daemons. It never fails, and
// reads numbers as the daemons of RHEL 6 did. To edit a file, change its document with package xmldoc, and call Bump
// to increment its version.
//
// The grammar consists of one table (grammar.go) and the metadata of the resource agents. Validate checks a file
// against it, and RelaxNG writes it as the RELAX NG schema conf/cluster.rng. A test checks on a corpus of files that
// xmllint with that schema agrees with Validate.
//
// Sources: cluster.conf(5), cman(5), qdisk(5), fenced(8), rgmanager(8) of the Red Hat cluster suite.
package config
