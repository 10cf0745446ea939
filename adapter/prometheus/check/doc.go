// Package check tests the alert rules and the dashboard of package walprom. Real logs run on
// simulated disks and a simulated clock, and the query engine of Prometheus reads their scrapes.
//
// It is a module of its own, so that users of walprom do not inherit its dependencies.
//
// The tests named Alert check the rules with rulefmt, a library of promtool. Each alert must fire only
// on its own fault, and end. The tests named Dashboard check that each query parses, names existing
// series and returns data. The tests of walprom itself check the values, and the names with promlint.
//
// layout_test.go is the source of the dashboard, for Grafana's Foundation SDK. This command writes
// dashboard.json and dashboard.png:
//
//	go test -run Dashboard -update
package check
