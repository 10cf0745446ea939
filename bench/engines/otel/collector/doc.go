// Package collector tests adapter/otel in a real OpenTelemetry collector. run.sh builds one, and runs the tests.
//
// The collector has the manual's configuration. The files in testdata amend it with directories, loopback addresses
// and short delays. SIGKILL leaves the page cache intact, so these tests say nothing about a power loss.
package collector
