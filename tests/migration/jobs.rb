# frozen_string_literal: true

# A Sidekiq job for queues.py, and as a program its producer. It logs each job, and stops gracefully on SIGTERM.

require 'sidekiq'

Redis.sadd_returns_boolean = false
OPTIONS = { url: ENV.fetch('REDIS_URL'), ssl_params: { ca_file: ENV.fetch('CA') } }.freeze
Sidekiq.configure_client { |config| config.redis = OPTIONS.dup }
Sidekiq.configure_server do |config|
  config.redis = OPTIONS.dup
  config.options[:poll_interval_average] = 1
end

def log(event, name)
  File.write("#{ENV.fetch('JOBS')}/sidekiq.jobs", "#{event} #{name}\n", mode: 'a')
end

# Takes a moment, so that some are running when a worker stops.
class Moved
  include Sidekiq::Worker

  def perform(name)
    sleep 0.02
    log('done', name)
  end
end

unless Sidekiq.server?
  runs = true
  trap('TERM') { runs = false }
  (0..).lazy.take_while { runs }.each do |number|
    sleep 0.01
    Moved.perform_in((number % 5).zero? ? 3 : 0, "#{Process.pid}:#{number}")
    log('added', "#{Process.pid}:#{number}")
  rescue Redis::CommandError => e
    raise unless e.message.include?('NOREPLICAS')
  end
end
