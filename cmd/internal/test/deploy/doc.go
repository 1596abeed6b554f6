// Package deploy tests the Helm chart and the compose file. The tests need Linux, root and the build
// tag deploy; .ci/deploy installs what they use and runs them. WARREN_BINARY is the binary to test.
//
// Docker Compose runs the image on Podman. Helm and the Kubernetes control plane are real too, but the
// tests take the place of the kubelet: they run each pod as a process with its own network namespace,
// root directory and user.
package deploy
