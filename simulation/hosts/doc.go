// Package hosts tests xpd on realistic hosts: Docker containers with systemd as PID 1, sshd and their own IP addresses.
// The package contains only tests.
//
// image/build.sh builds the container image from Debian packages only. Each test removes its containers and networks,
// but keeps the image.
package hosts
