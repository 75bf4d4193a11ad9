# Forwards each connection to port 80 of the virtual IP of `web`. It repeats nothing, so that its
# clients notice what a client inside the cluster would.
use strict;
use IO::Select;
use IO::Socket::INET;

$SIG{PIPE} = 'IGNORE';
$SIG{TERM} = sub { exit };
my $listener = IO::Socket::INET->new(LocalPort => 80, Listen => 128) or die "cannot listen: $!\n";
my $sockets = IO::Select->new($listener);
my ($address, %other);

while (1) {
  for my $socket ($sockets->can_read) {
    if ($socket == $listener) {
      my $client = $listener->accept or next;
      my $server = IO::Socket::INET->new(PeerAddr => $address // 'web', PeerPort => 80, Timeout => 8) or next;
      $address = $server->peerhost;
      @other{ $client, $server } = ($server, $client);
      $sockets->add($client, $server);
    } elsif (my $other = $other{$socket}) {
      my $data;
      next if sysread($socket, $data, 65536) && print $other $data;
      $sockets->remove($socket, $other);
      close $_ for delete @other{ $socket, $other };
    }
  }
}
