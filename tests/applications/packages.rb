# frozen_string_literal: true

# What applications in Ruby do with Redis, done by the packages that they use, on the database that DATABASE names.
# Each test prints `ok NAME` or `not ok NAME: WHY`. Needs Debian's packages that .ci/run installs; the arguments are
# the addresses of the nodes.

require 'redis'
require 'sidekiq'
require 'sidekiq/api'
require 'active_support'
require 'active_support/cache'
require 'active_support/notifications'
require 'tempfile'

Redis.sadd_returns_boolean = false
URLS = ARGV.map { |address| "redis://#{address}/#{ENV.fetch('DATABASE')}" }.freeze

# The workers are a process of their own, as in an application.
WORKERS = <<~RUBY
  Sidekiq.configure_server { |config| config.options[:poll_interval_average] = 1 }
  class Doubles
    include Sidekiq::Worker
    sidekiq_options retry: 3
    sidekiq_retry_in { 0 }

    def perform(number)
      tries = Sidekiq.redis { |redis| redis.hincrby('rb:tries', number, 1) }
      raise 'once more' if (number % 5).zero? && tries == 1

      Sidekiq.redis { |redis| redis.hincrby('rb:done', number, 1) }
    end
  end
RUBY

def wait_until(seconds = 30)
  ending = Process.clock_gettime(Process::CLOCK_MONOTONIC) + seconds
  until yield
    raise 'not in time' if Process.clock_gettime(Process::CLOCK_MONOTONIC) > ending

    sleep 0.05
  end
end

def same(found, wanted)
  raise "#{found.inspect} instead of #{wanted.inspect}" unless found == wanted
end

def workers
  Tempfile.create(['workers', '.rb']) do |file|
    file.write(WORKERS)
    file.flush
    output = File.open(File::NULL, 'w')
    pid = spawn({ 'REDIS_URL' => URLS[1] }, 'sidekiq', '-c', '4', '-r', file.path, out: output, err: output)
    begin
      yield
    ensure
      Process.kill('TERM', pid)
      Process.wait(pid)
    end
  end
end

TESTS = {
  'sidekiq: jobs, later jobs and retries' => lambda {
    Sidekiq.configure_client { |config| config.redis = { url: URLS[0] } }
    workers do
      (1..16).each { |n| Sidekiq::Client.push('class' => 'Doubles', 'args' => [n]) }
      (17..20).each { |n| Sidekiq::Client.push('class' => 'Doubles', 'args' => [n], 'at' => Time.now.to_f + 1) }
      redis = Redis.new(url: URLS[0])
      wait_until { redis.hlen('rb:done') == 20 }
      same(redis.hvals('rb:done').uniq, ['1'])
      same(redis.hgetall('rb:tries').select { |_, tries| tries == '2' }.keys.map(&:to_i).sort, [5, 10, 15, 20])
      wait_until { Sidekiq::Stats.new.processed == 24 }
      same([Sidekiq::Queue.new.size, Sidekiq::RetrySet.new.size, Sidekiq::ScheduledSet.new.size], [0, 0, 0])
    end
  },
  'rails cache: fetch, expiry, counters and many keys' => lambda {
    cache = ActiveSupport::Cache::RedisCacheStore.new(url: URLS[0], namespace: 'rb', error_handler: ->(exception:, **) { raise exception })
    same([cache.fetch('page') { 'made' }, cache.fetch('page') { 'again' }], %w[made made])
    cache.write('short', 1, expires_in: 0.2)
    wait_until(5) { cache.read('short').nil? }
    same([cache.increment('visits'), cache.increment('visits', 4), cache.decrement('visits')], [1, 5, 4])
    cache.write_multi('a' => 1, 'b' => [2])
    same(cache.read_multi('a', 'b', 'c'), { 'a' => 1, 'b' => [2] })
    cache.delete_matched('*')
    same(cache.exist?('page'), false)
  },
  'redis-rb: pipelines, transactions and subscriptions' => lambda {
    redis = Redis.new(url: URLS[0])
    other = Redis.new(url: URLS[1])
    same(redis.pipelined { |pipeline| 3.times { pipeline.incr('rb:count') } }, [1, 2, 3])
    redis.watch('rb:count') do
      other.set('rb:count', 9)
      same(redis.multi { |transaction| transaction.incr('rb:count') }, nil)
    end
    heard = nil
    listener = Thread.new { redis.dup.subscribe('rb:news') { |on| on.message { |_, message| heard = message } } }
    wait_until { other.publish('rb:news', 'hello').positive? }
    wait_until { heard == 'hello' }
    listener.kill
  }
}.freeze

failed = false
TESTS.each do |name, test|
  test.call
  puts "ok ruby, #{name}"
rescue StandardError => e
  failed = true
  puts "not ok ruby, #{name}: #{e.class}: #{e.message.lines.first} #{e.backtrace.first}"
ensure
  $stdout.flush
end
exit(!failed)
