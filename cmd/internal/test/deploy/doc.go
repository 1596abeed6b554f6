// Package deploy tests the images, the compose file and the Helm chart. The tests need Linux and root.
// WARREN_BINARY is the binary to test.
//
// With the build tag deploy, they render the chart's templates, and run the images on Podman.
// They also try every port of each set-up in the manual as a stranger.
// .ci/deploy installs what they use and runs them.
//
// With the build tag kubernetes, they install the chart. They run on the node of the cluster that
// .ci/kubernetes starts, where they reach its pods, its services and its DNS.
package deploy
