// Package crash finds the key whose function has crashed a process, and keeps that key from crashing it again.
//
// Each call of a user's function runs under a [Label], which the goroutines that it starts inherit. Go's crash
// report has the label of the goroutine that crashed, and [Blame] reads it. A [History] counts those crashes across
// the processes of one data directory, and yields the [Suspects] that the next process must treat with care.
//
// Labels also appear in profiles and logs, which leave the machine. The key is therefore either encrypted by an
// [Encrypter], whose secret stays in the data directory, or left out.
//
// A death without a label blames nothing. Blaming whatever ran at the time would delay innocent work after
// every kill. The package does no I/O, and nodes exchange nothing.
package crash
