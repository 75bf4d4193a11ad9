# Sends the network probes of `doctor` and `up`. Changes nothing, and opens no port. Runs as root, and
# needs only the modules of Debian's `perl-base`. The variable PROBES contains this program.
#
# `listen TOKEN` records the datagrams that arrive with the token, and reads requests. An empty line
# ends a request, and a line with a full stop ends its answer. The program ends with its input.
#
#   probe SECONDS     each further line is `NUMBER NAMESPACE KIND ARGUMENT...`; `-` is the namespace
#                     of the host. Answers `NUMBER ok|failed|skipped TEXT` for each.
#   arrivals SECONDS  waits, then answers `SENDER PORT SIZE SOURCE` for each datagram that has arrived.
#
# `within SECONDS PROBE...` runs probes in the current network namespace.
use strict;
use Fcntl;
use Socket qw(:DEFAULT inet_ntop inet_pton pack_sockaddr_in6 unpack_sockaddr_in6);

# Numbers of Linux that older versions of Socket do not export.
use constant { RECEIVE_BUFFER => 33, ATTACH_FILTER => 26, ROUTE_MTU => 14, IGNORE_PATH_MTU => 3 };
use constant { TCP => 6, UDP => 17, ESP => 50 };
use constant { REPAIR => 19, REPAIR_OPTIONS => 22, REPAIR_WINDOW => 29, SEGMENT_SIZE => 2 };
use constant { SOCKETS_AT_ONCE => 400, NAMESPACES_AT_ONCE => 16, REPEAT_AFTER => 0.25 };

$| = 1;
$SIG{PIPE} = 'IGNORE';
my $token;

sub address {
  my ($ip, $port) = @_;
  return (AF_INET6, pack_sockaddr_in6($port, inet_pton(AF_INET6, $ip))) if $ip =~ /:/;
  return (AF_INET, pack_sockaddr_in($port, inet_aton($ip)));
}

sub ip_of {
  my $family = sockaddr_family($_[0]);
  return inet_ntop($family, ($family == AF_INET ? unpack_sockaddr_in($_[0]) : unpack_sockaddr_in6($_[0]))[1]);
}

sub connected {
  my ($type, $protocol, $ip, $port) = @_;
  my ($family, $peer) = address($ip, $port);
  socket(my $socket, $family, $type, $protocol) or die "skipped cannot open a socket: $!\n";
  fcntl($socket, F_SETFL, O_NONBLOCK);
  connect($socket, $peer) or $! =~ /in progress/ or die "failed $!\n";
  return $socket;
}

sub uptime {
  open(my $file, '<', '/proc/uptime') or die "cannot read /proc/uptime: $!\n";
  return (split ' ', <$file>)[0];
}

# Returns the addresses in a DNS answer (RFC 1035, section 4.1). A `+` marks a truncated answer.
sub addresses_in {
  my ($message) = @_;
  my (undef, $flags, undef, $count) = unpack('n4', $message);
  my $at = 12;
  my $skip_name = sub {
    while (my $length = ord substr($message, $at++, 1)) {
      return $at++ if $length >= 0xc0;
      $at += $length;
    }
  };
  $skip_name->();
  $at += 4;
  my @found = $flags & 0x200 ? '+' : ();
  while ($count-- > 0 && $at < length $message) {
    $skip_name->();
    my ($type, $length) = unpack('n x6 n', substr($message, $at, 10));
    push @found, inet_ntoa(substr($message, $at + 10, 4)) if $type == 1 && $length == 4;
    $at += 10 + $length;
  }
  return "@found";
}

# Each kind returns its result, or a socket with the functions `writable`, `repeat` and `readable`.
# These return the result as soon as it is known.
my %kinds = (
  # With a host name and a path, also sends an HTTP request and returns the status.
  connect => sub {
    my ($ip, $port, $host, $path) = @_;
    my $socket = connected(SOCK_STREAM, 0, $ip, $port);
    my $writable = sub {
      $! = unpack('i', getsockopt($socket, SOL_SOCKET, SO_ERROR));
      return "failed $!" if $!;
      return 'ok' unless $host;
      send($socket, "HEAD $path HTTP/1.1\r\nHost: $host\r\nUser-Agent: hoist-doctor\r\nConnection: close\r\n\r\n", 0);
      return;
    };
    my $readable = sub {
      sysread($socket, my $answer, 4096);
      return $answer =~ m{^HTTP/\S+ (\d{3})} ? "ok $1" : 'failed the connection closes without an answer';
    };
    return { socket => $socket, writable => $writable, readable => $readable };
  },
  # Asks the engine's resolver, as a process in the container would. EDNS allows long answers.
  resolve => sub {
    my $socket = connected(SOCK_DGRAM, 0, '127.0.0.11', 53);
    my $name = join '', map { pack 'C/a*', $_ } split(/\./, $_[0]), '';
    my $query = pack('n6', rand 65536, 0x100, 1, 0, 0, 1) . $name . pack('n2 C n2 N n', 1, 1, 0, 41, 60000, 0, 0);
    my $readable = sub {
      defined recv($socket, my $answer, 65535, 0) or return "failed $!";
      return 'ok ' . addresses_in($answer);
    };
    return { socket => $socket, repeat => sub { send($socket, $query, 0); return }, readable => $readable };
  },
  # With `full`, the packet is as large as the container's interface allows.
  ping => sub {
    my ($ip, $full) = @_;
    my $socket = connected(SOCK_RAW, 1, $ip, 0);
    my $size = $full ? unpack('i', getsockopt($socket, 0, ROUTE_MTU)) : 64;
    my $body = pack('n2', rand 65536, $size) . "\0" x ($size - 28);
    my $sum = 0x800 + unpack('%32n2', $body);
    $sum = ($sum & 0xffff) + ($sum >> 16) while $sum >> 16;
    my $request = pack('n2', 0x800, ~$sum & 0xffff) . $body;
    my $readable = sub {
      defined recv($socket, my $packet, 65535, 0) or return;
      my $message = substr($packet, 4 * (ord($packet) & 15));
      return ord($message) == 0 && substr($message, 4) eq $body ? 'ok' : undef;
    };
    return { socket => $socket, repeat => sub { send($socket, $request, 0); return }, readable => $readable };
  },
  # Sends TCP segments of the full size. Unlike a ping, they leave their checksums to the network card.
  # The repair mode connects a socket without a handshake, so the other side needs no listener: its
  # kernel answers an intact segment with a reset.
  segments => sub {
    my ($family, $peer) = address($_[0], 9);
    socket(my $socket, $family, SOCK_STREAM, 0) or die "skipped cannot open a socket: $!\n";
    my $set = sub { setsockopt($socket, TCP, $_[0], $_[1]) or die "skipped cannot prepare a TCP socket: $!\n" };
    $set->(REPAIR, 1);
    connect($socket, $peer) or die "failed $!\n";
    my $size = unpack('i', getsockopt($socket, 0, ROUTE_MTU)) - 40;
    $set->(REPAIR_OPTIONS, pack('L2', SEGMENT_SIZE, $size));
    $set->(REPAIR_WINDOW, pack('L5', 0, (65535) x 3, 0));
    # With -1, the kernel sends no empty segment first.
    $set->(REPAIR, pack('i', -1));
    setsockopt($socket, SOL_SOCKET, SO_LINGER, pack('i2', 1, 0));
    fcntl($socket, F_SETFL, O_NONBLOCK);
    send($socket, "\0" x (3 * $size), 0);
    my $readable = sub { !defined sysread($socket, my $data, 1) && $! =~ /reset|pipe/ ? 'ok' : "failed $!" };
    return { socket => $socket, readable => $readable };
  },
  # Sends IP packets of these sizes, which no router may split. Only the receiver knows the result.
  # Port 0 stands for ESP. Returns the source address that the route chooses.
  datagrams => sub {
    my ($ip, $port, $sender, @sizes) = @_;
    my ($family, $peer) = address($ip, $port);
    socket(my $socket, $family, $port ? SOCK_DGRAM : SOCK_RAW, $port ? 0 : ESP) or die "skipped cannot open a socket: $!\n";
    my ($level, $option, $headers) = $family == AF_INET ? (0, 10, 28) : (41, 23, 48);
    setsockopt($socket, $level, $option, IGNORE_PATH_MTU) or die "skipped cannot forbid fragments: $!\n";
    # The zeros are no valid VXLAN header, so the kernel of the receiver discards the datagram.
    # It also discards ESP of an unknown association, whose header is as long as that of UDP.
    my $header = $port ? '' : pack('N2', 256, 1);
    send($socket, $header . pack('a' . ($_ - $headers), pack('x8 N n3', $token, $sender, $port, $_)), 0, $peer) for @sizes, @sizes;
    return connect($socket, $peer) ? 'ok ' . ip_of(getsockname $socket) : 'ok';
  },
  # Returns the addresses to which IPVS sends new connections.
  backends => sub {
    open(my $table, '<', '/proc/net/ip_vs') or die "skipped cannot read the IPVS table: $!\n";
    return join ' ', 'ok', map { /^\s*-> ([0-9A-F]{8}):\S+\s+\S+\s+[1-9]/ ? inet_ntoa(pack 'H8', $1) : () } <$table>;
  },
  # Returns the certificate that a TLS server presents, in Base64.
  certificate => sub {
    my ($ip, $port, $name) = @_;
    grep { -x "$_/openssl" } split /:/, $ENV{PATH} or die "skipped the host has no `openssl`\n";
    my $script = 'timeout 10 openssl s_client -connect "$1" -servername "$2" </dev/null 2>/dev/null |'
      . ' sed -n "/BEGIN CERTIFICATE/,/END CERTIFICATE/p" | base64 | tr -d "\n"';
    open(my $client, '-|', 'sh', '-c', $script, 'sh', ($ip =~ /:/ ? "[$ip]" : $ip) . ":$port", $name)
      or die "skipped cannot start `openssl`: $!\n";
    my $certificate = <$client>;
    return $certificate ? "ok $certificate" : 'failed the TLS handshake fails';
  },
);

# Runs probes at the same time, and prints their results.
sub run_probes {
  my ($seconds, @probes) = @_;
  my %open;
  for (@probes) {
    my ($number, $kind, @arguments) = split;
    my $probe = eval { $kinds{$kind}->(@arguments) } // ($@ =~ /^(failed|skipped) / ? $@ : "skipped $@");
    chomp $probe;
    if (ref $probe) { $open{$number} = $probe } else { print "$number $probe\n" }
  }
  # Count the repetitions instead of the time, so that a busy host does not give up early.
  my ($left, $repeat_at) = ($seconds / REPEAT_AFTER, 0);
  while (%open) {
    if (uptime() >= $repeat_at) {
      last if $left-- <= 0;
      $_->{repeat} && $_->{repeat}->() for values %open;
      $repeat_at = uptime() + REPEAT_AFTER;
    }
    my ($readable, $writable) = ('', '');
    vec($_->{writable} ? $writable : $readable, fileno $_->{socket}, 1) = 1 for values %open;
    next if select($readable, $writable, undef, REPEAT_AFTER) <= 0;
    for my $number (keys %open) {
      my $probe = $open{$number};
      next unless vec($probe->{writable} ? $writable : $readable, fileno $probe->{socket}, 1);
      my $result = (delete $probe->{writable} || $probe->{readable})->() // next;
      print "$number $result\n";
      delete $open{$number};
    }
  }
  print "$_ failed no answer within $seconds s\n" for keys %open;
}

sub run_in_namespaces {
  my ($seconds, @lines) = @_;
  my (%probes, @running);
  for (@lines) {
    my ($number, $namespace, $probe) = split ' ', $_, 3;
    push @{ $probes{$namespace} }, "$number $probe";
  }
  my $finish = sub { my $child = shift @running; print <$child>; close $child };
  for my $namespace (sort keys %probes) {
    my @enter = $namespace eq '-' ? () : ('nsenter', "--net=$namespace");
    $finish->() if @running >= NAMESPACES_AT_ONCE;
    # Hoist reports probes without a result as not run.
    open(my $child, '-|', @enter, 'perl', '-e', $ENV{PROBES}, 'within', $seconds, $token, @{ $probes{$namespace} }) or next;
    push @running, $child;
  }
  $finish->() while @running;
}

# A raw socket gets a copy of each datagram that has passed the firewall, although the port belongs
# to the engine. The filter (classic BPF) drops all datagrams without the token.
sub recorder {
  my ($family, $protocol) = @_;
  socket(my $socket, $family, SOCK_RAW, $protocol) or return;
  # With IPv4, the packet starts with the IP header, whose length the first instruction loads.
  my @load = $family == AF_INET ? (0xb1, 0, 0, 0, 0x40, 0, 0, 16) : (0x20, 0, 0, 16);
  my $filter = pack('(S C C L)*', @load, 0x15, 0, 1, $token, 6, 0, 0, 128, 6, 0, 0, 0);
  setsockopt($socket, SOL_SOCKET, ATTACH_FILTER, pack('S x![P] P', length($filter) / 8, $filter)) or return;
  setsockopt($socket, SOL_SOCKET, RECEIVE_BUFFER, 32 << 20);
  fcntl($socket, F_SETFL, O_NONBLOCK);
  return $socket;
}

sub print_arrivals {
  my $mark = pack 'N', $token;
  for my $socket (@_) {
    while (defined(my $source = recv($socket, my $packet, 128, 0))) {
      print join(' ', unpack('n3', $1), ip_of($source)), "\n" if $packet =~ /\0{8}\Q$mark\E(.{6})/s;
    }
  }
}

if (shift eq 'within') {
  (my $seconds, $token) = splice @ARGV, 0, 2;
  run_probes($seconds, splice @ARGV, 0, SOCKETS_AT_ONCE) while @ARGV;
  exit;
}
$token = 0 + shift;
my %recorders = map { $_->[0] => [recorder($_->[1], UDP), recorder($_->[1], ESP)] } [ipv4 => AF_INET], [ipv6 => AF_INET6];
print "$_\n" for grep { @{ $recorders{$_} } == 2 } keys %recorders;
print ".\n";
$/ = "\n\n";
while (my $request = <STDIN>) {
  local $/ = "\n";
  my ($first, @lines) = split /\n/, $request;
  my ($verb, $seconds) = split ' ', $first;
  if ($verb eq 'probe') {
    run_in_namespaces($seconds, @lines);
  } else {
    select(undef, undef, undef, $seconds);
    print_arrivals(map { @$_ } values %recorders);
  }
  print ".\n";
}
