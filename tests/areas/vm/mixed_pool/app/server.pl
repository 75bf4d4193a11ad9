# A web server on port 80 with keep-alive connections. It needs two seconds to start.
#
#   /large    1 MiB
#   /client   the address of the client, as far as the server can know it
#   others    the name of the replica
#
# At the stop signal, it exits at once. With the variable DRAINS, it answers for three more seconds
# and tells its clients to close their connections. LISTEN names the host on which it listens, and
# KEEPALIVE turns on the keepalives of TCP.
use strict;
use IO::Select;
use IO::Socket::INET;

my $exit_at;
$SIG{PIPE} = 'IGNORE';
$SIG{TERM} = sub { $ENV{DRAINS} ? $exit_at = time + 4 : exit };
sleep 2;
my $listener = IO::Socket::INET->new(LocalAddr => $ENV{LISTEN}, LocalPort => 80, Listen => 128) or die "cannot listen: $@\n";
$listener->sockopt(SO_KEEPALIVE, 1) if $ENV{KEEPALIVE};
my $sockets = IO::Select->new($listener);

# Returns whether the connection stays open.
sub answer {
  my ($client) = @_;
  sysread($client, my $request, 4096) or return 0;
  my ($method, $path) = split ' ', $request;
  my $body = $ENV{HOSTNAME};
  $body = 'x' x (1 << 20) if $path eq '/large';
  $body = $request =~ /^x-forwarded-for: (\S+)/mi ? $1 : $client->peerhost if $path eq '/client';
  my $closes = $exit_at || $request =~ m{HTTP/1\.0|^connection: close}mi;
  my $head = "HTTP/1.1 200 OK\r\nContent-Length: " . length($body) . ($closes ? "\r\nConnection: close" : '');
  print $client "$head\r\n\r\n" . ($method eq 'HEAD' ? '' : $body);
  return !$closes;
}

until ($exit_at && time >= $exit_at) {
  for my $socket ($sockets->can_read(1)) {
    if ($socket == $listener) {
      $sockets->add($listener->accept // ());
    } elsif (!answer($socket)) {
      $sockets->remove($socket);
      close $socket;
    }
  }
}
