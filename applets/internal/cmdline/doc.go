// Package cmdline is the one way in which commands read their command lines, report
// mistakes and print results.
//
// A command declares its flags, subcommands and help as a cli.App of urfave/cli, and calls
// Run. Run has package getopt rearrange the line by these very flags, and then the library
// parses it. The library alone would not accept the forms of getopt(3) that old scripts use.
package cmdline
