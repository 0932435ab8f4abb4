// Package monitoring is haobox-snmp(8). Package snmp does the work.
package monitoring
