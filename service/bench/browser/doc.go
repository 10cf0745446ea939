// Package browser tests the server's page in Chromium. It is in the module of the benchmarks, so that
// the service does not depend on chromedp. Run it in the directory service:
//
//	TEST_NIGHT=true go test ./bench/browser
package browser
