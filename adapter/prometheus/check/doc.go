// Package check tests the alert rules and the dashboard of package walprom. Real logs run on
// simulated disks and a simulated clock, and the query engine of Prometheus reads their scrapes.
//
// It is a module of its own, so that users of walprom do not inherit its dependencies.
//
// layout_test.go is the source of the dashboard. This command writes dashboard.json and
// dashboard.png:
//
//	go test -run Dashboard -update
package check
