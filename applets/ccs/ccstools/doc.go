// Package ccstools holds the small commands for cluster.conf: ccs_config_dump,
// ccs_config_validate, ccs_sync and ccs_tool. Files are named after their command.
package ccstools
