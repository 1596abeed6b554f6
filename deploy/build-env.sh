# shellcheck shell=bash disable=SC2034
# Sourced by deploy/release and the CI scripts, which share the Go build cache because they use the
# same flags. -trimpath also makes cache entries independent of the checkout's location.
export CGO_ENABLED=0 GOFLAGS='-trimpath -buildvcs=false' GOWORK=off

# The compiler, the linker and vet collect garbage only near 1 GiB, which saves CPU time. This changes
# neither their output nor the environment of tests.
GOFLAGS+=" '-toolexec=env GOGC=off GOMEMLIMIT=1GiB'"

module=github.com/warrenmq/warren
platforms=(linux/amd64 linux/arm64 darwin/amd64 darwin/arm64 windows/amd64)
