// Package browsertest tests the dashboard of package admin in headless Chromium, which must be on
// the PATH. Set OARLOCK_SCREENSHOTS to a folder to keep pictures of the pages.
package browsertest
