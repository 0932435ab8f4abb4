// Package qdisk adds, removes and shows the quorum disk of a running cluster, together with its watchdogs and its
// fence method. docs/design.md has the rules.
package qdisk
