# Adapts the releases' tests to the internal packages and functions that have moved.
s|node/internal/ratelimit"|node/internal/bridge"|
s|ratelimit\.Of\((\w+)\)|bridge.Of(\1).RateLimits|
