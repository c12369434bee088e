# Maps the path of a released test file to its path in the working tree.
s|scenario/operator/addresses_test.go|scenario/cluster/addresslists_test.go|
s|scenario/diskfaults/lifecycle_test.go|scenario/sick/close_test.go|
s|scenario/operator/|scenario/cluster/|
s|scenario/security/|scenario/cluster/|
s|scenario/sessions/|scenario/locks/|
s|scenario/diskfaults/|scenario/sick/|
s|scenario/routing/|scenario/ownership/|
