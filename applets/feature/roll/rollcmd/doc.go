// Package rollcmd is the feature "roll", with the command line of "haobox roll".
package rollcmd
