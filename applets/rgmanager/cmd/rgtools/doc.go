// Package rgtools holds the commands that come with rgmanager: clufindhostname,
// clulog, clustat, clusvcadm and rg_test. Files are named after their command.
package rgtools
