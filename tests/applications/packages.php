<?php
// What applications in PHP do with Redis, done by the extension `redis`, on the database that DATABASE names.
// Each test prints `ok NAME` or `not ok NAME: WHY`. The arguments are the addresses of the nodes.

declare(strict_types=1);

[$host, $port] = explode(':', $argv[1]);

// A visit of the session's page, in a process of its own, as a web server does it.
if (($argv[2] ?? '') === 'visit') {
    ini_set('session.save_handler', 'redis');
    ini_set('session.save_path', "tcp://$host:$port?prefix=php:session:&database=" . getenv('DATABASE'));
    ini_set('redis.session.locking_enabled', '1');
    ini_set('redis.session.lock_retries', '-1');
    ini_set('redis.session.lock_wait_time', '2000');
    session_id('visitor');
    session_start(['use_cookies' => false, 'cache_limiter' => '']);
    $visits = $_SESSION['visits'] ?? 0;
    usleep(20000);
    $_SESSION['visits'] = $visits + 1;
    session_write_close();
    exit(0);
}

function same(mixed $found, mixed $wanted): void
{
    if ($found !== $wanted) {
        throw new Exception(json_encode($found) . ' instead of ' . json_encode($wanted));
    }
}

function connect(string $host, string $port): Redis
{
    $redis = new Redis();
    $redis->connect($host, (int) $port);
    $redis->select((int) getenv('DATABASE'));
    return $redis;
}

$tests = [
    'sessions: visits at the same time wait for each other' => function () use ($argv, $host, $port) {
        $visits = [];
        for ($n = 0; $n < 12; $n++) {
            $command = [PHP_BINARY, __FILE__, $argv[1], 'visit'];
            $visits[] = proc_open($command, [1 => ['file', 'php://stderr', 'w']], $pipes);
        }
        foreach ($visits as $visit) {
            same(proc_close($visit), 0);
        }
        same(connect($host, $port)->get('php:session:visitor'), 'visits|i:12;');
    },
    'phpredis: transactions, scripts and scans' => function () use ($host, $port) {
        $redis = connect($host, $port);
        same($redis->multi()->set('php:a', '1')->incr('php:a')->exec(), [true, 2]);
        same($redis->eval('return redis.call("get", KEYS[1])', ['php:a'], 1), '2');
        $redis->mSet(['php:s:1' => 'x', 'php:s:2' => 'y']);
        [$cursor, $found] = [null, []];
        while (($keys = $redis->scan($cursor, 'php:s:*')) !== false) {
            $found = array_merge($found, $keys);
        }
        sort($found);
        same($found, ['php:s:1', 'php:s:2']);
    },
];

$failed = false;
foreach ($tests as $name => $test) {
    try {
        $test();
        echo "ok php, $name\n";
    } catch (Throwable $error) {
        $failed = true;
        echo "not ok php, $name: {$error->getMessage()}\n";
    }
}
exit($failed ? 1 : 0);
