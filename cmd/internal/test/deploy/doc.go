// Package deploy tests the Helm chart and the compose file. The tests need Linux, root and the build
// tag deploy; .ci/deploy installs what they use and runs them. WARREN_BINARY is the binary to test.
//
// Helm, the Kubernetes control plane and Compose's parser are real. The tests take the place of the
// kubelet and the container engine: they run each container as a process with its own network
// namespace, root directory and user.
package deploy
