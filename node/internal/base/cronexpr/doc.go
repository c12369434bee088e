// Package cronexpr parses, matches and describes cron expressions. It knows dates and times of day,
// and leaves time zones to package cron.
//
// An expression that can be in a stored schedule keeps its meaning. If other cron programs give
// such an expression another meaning, Expr.Warnings says so. Any other ambiguous expression is
// refused, with an error that names the cause.
package cronexpr
