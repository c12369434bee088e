-- Processes that start together take turns.
SELECT pg_advisory_xact_lock(1);

CREATE TABLE IF NOT EXISTS tenants (
	name text PRIMARY KEY,
	batch_size integer NOT NULL DEFAULT 100 CHECK (batch_size > 0),
	last_number bigint NOT NULL DEFAULT 0
);

CREATE TABLE IF NOT EXISTS outbox (tenant text, number bigint, body bytea, PRIMARY KEY (tenant, number));

-- This table stands for the destination. It has no unique key, so a second delivery would show.
CREATE TABLE IF NOT EXISTS delivered (position bigserial, tenant text, number bigint, body bytea);

-- This is the result of fence.SQL.Schema.
CREATE TABLE IF NOT EXISTS oarlock_fence (resource text COLLATE "C" PRIMARY KEY, token bigint NOT NULL CHECK (token > 0));
