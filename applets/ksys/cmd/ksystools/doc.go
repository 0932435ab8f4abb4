// Package ksystools holds the commands for administrators of KSYS nodes:
// ksysstatus and phaksyssetup. Files are named after their command.
package ksystools
