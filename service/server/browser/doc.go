// Package browser tests the server's page in Chromium. It is a module of its own, so that the service
// does not depend on chromedp. Run it in the directory service:
//
//	TEST_NIGHT=true go test ./server/browser
package browser
