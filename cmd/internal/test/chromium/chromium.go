//go:build browser || clients

package chromium

import (
	"cmp"
	"os"
	"os/exec"

	"github.com/go-rod/rod"
	"github.com/go-rod/rod/lib/launcher"
)

// Start starts a browser that reaches only 127.0.0.1. stop kills it and removes its profile.
func Start() (browser *rod.Browser, stop func(), err error) {
	executable, err := exec.LookPath(cmp.Or(os.Getenv("CHROMIUM"), "chromium"))
	if err != nil {
		return nil, nil, err
	}
	// Chromium's sandbox does not run as root.
	process := launcher.New().Bin(executable).NoSandbox(os.Geteuid() == 0).
		Set("host-resolver-rules", "MAP * ~NOTFOUND, EXCLUDE 127.0.0.1").Set("no-proxy-server").Set("disable-gpu")
	address, err := process.Launch()
	if err != nil {
		return nil, nil, err
	}
	stop = func() {
		process.Kill()
		process.Cleanup()
	}
	browser = rod.New().ControlURL(address).NoDefaultDevice()
	if err := browser.Connect(); err != nil {
		stop()
		return nil, nil, err
	}
	return browser, stop, nil
}
