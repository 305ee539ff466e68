# frozen_string_literal: true

# Kills an idle Sidekiq worker, starts a new one, and enqueues jobs: every job must run once.
# The worker connects to the first address, the producer to the second. DATABASE names the database.

require 'redis'
require 'sidekiq'
require 'tempfile'

Redis.sadd_returns_boolean = false
WORKER_URL, PRODUCER_URL = ARGV.map { |address| "redis://#{address}/#{ENV.fetch('DATABASE')}" }
SERVER = Redis.new(url: WORKER_URL)
THREADS = 2
LIMIT_S = 15
JOBS = [1, 2, 3, 4, 5].freeze

# Sidekiq has no setting for the timeout of its pop. With the usual 2 s, a pop that outlives its worker could end before
# the jobs arrive.
WORKER = <<~RUBY
  require 'sidekiq/fetch'
  Sidekiq::BasicFetch.send(:remove_const, :TIMEOUT)
  Sidekiq::BasicFetch::TIMEOUT = 120
  class Records
    include Sidekiq::Worker

    def perform(number)
      Sidekiq.redis { |redis| redis.rpush('restart:done:sidekiq', number) }
    end
  end
RUBY

# Waits for a condition, and returns whether it came true.
def eventually
  ending = Process.clock_gettime(Process::CLOCK_MONOTONIC) + LIMIT_S
  until yield
    return false if Process.clock_gettime(Process::CLOCK_MONOTONIC) > ending

    sleep 0.02
  end
  true
end

def blocked
  SERVER.info('clients').fetch('blocked_clients').to_i
end

def done
  SERVER.lrange('restart:done:sidekiq', 0, -1).map(&:to_i).sort
end

# Starts a worker, yields when all its threads are blocked, and kills it.
def with_idle_worker(path)
  before = blocked
  command = ['sidekiq', '-c', THREADS.to_s, '-q', 'restart', '-r', path]
  pid = spawn({ 'REDIS_URL' => WORKER_URL }, *command, out: File::NULL, err: File::NULL)
  begin
    raise 'the worker did not become idle' unless eventually { blocked >= before + THREADS }

    yield if block_given?
  ensure
    Process.kill('KILL', pid)
    Process.wait(pid)
  end
end

def restart(path)
  before = blocked
  with_idle_worker(path)
  released = eventually { blocked <= before }
  with_idle_worker(path) do
    JOBS.each { |n| Sidekiq::Client.push('class' => 'Records', 'queue' => 'restart', 'args' => [n]) }
    raise "jobs #{done} ran instead of #{JOBS}" unless eventually { done == JOBS }
  end
  raise 'the server kept the connections of the first worker' unless released

  eventually { blocked <= before }
end

title = 'ruby, sidekiq: every job runs after a restart of the idle worker'
begin
  Sidekiq.configure_client { |config| config.redis = { url: PRODUCER_URL } }
  Tempfile.create(['worker', '.rb']) do |file|
    file.write(WORKER)
    file.flush
    restart(file.path)
  end
  puts "ok #{title}"
rescue StandardError => e
  puts "not ok #{title}: #{e.class}: #{e.message.lines.first}"
  exit(false)
end
