// Package qdisk adds, removes and shows the quorum disk of a running cluster, together with its watchdogs and its
// fence method. See docs/adr/0178.
package qdisk
