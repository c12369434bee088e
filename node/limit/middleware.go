package limit

import (
	"net/http"
	"strconv"
	"time"
)

// Middleware returns HTTP middleware that takes one token for each request, from the bucket that key
// selects. Requests with an empty key share one bucket. Middleware panics if key is nil.
//
// A refused request gets status 429, with a Retry-After header that is rounded up to whole seconds.
// If [Limiter.Allow] fails, the status is 503. Set [Options.Fallback] to keep serving without an
// owner.
func (l *Limiter) Middleware(key func(*http.Request) string) func(http.Handler) http.Handler {
	if key == nil {
		panic("limit: Middleware needs a key function")
	}
	return func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			switch result, err := l.Allow(r.Context(), key(r), 1); {
			case err != nil:
				if r.Context().Err() == nil {
					l.log.Warn("cannot check a request's rate limit", "err", err)
				}
				reject(w, http.StatusServiceUnavailable, time.Second)
			case !result.Allowed:
				reject(w, http.StatusTooManyRequests, result.RetryAfter)
			default:
				next.ServeHTTP(w, r)
			}
		})
	}
}

func reject(w http.ResponseWriter, status int, retryAfter time.Duration) {
	w.Header().Set("Retry-After", strconv.FormatInt(int64((retryAfter+time.Second-1)/time.Second), 10))
	http.Error(w, http.StatusText(status), status)
}
