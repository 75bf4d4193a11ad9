# The surroundings of a router in its own container: the engine's DNS, and replicas on 127.0.0.2 and 127.0.0.3.
# DNS has the address in /tmp/address. A replica answers with its address, never closes a connection, and logs each
# to /tmp/accepted. While /tmp/ill exists, its status is 500. With a port as its argument, this is eight clients.
use IO::Socket::INET;

sub note { open my $log, '>>', "/tmp/$_[0]"; print $log "$_[1]\n" }

for (1 .. 8 * @ARGV) {
    next if fork;
    while (my $router = IO::Socket::INET->new("127.0.0.1:$ARGV[0]")) {
        syswrite $router, "PROXY TCP4 192.0.2.1 192.0.2.2 1000 80\r\n";
        while (syswrite $router, "POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 0\r\n\r\n") {
            sysread $router, my $answer, 9999;
            note 'answers', $answer =~ /^HTTP.1.1 200.*\n(\S+)$/s ? $1 : 'failed';
            last if $answer =~ /connection: close/;
        }
    }
}
exit if @ARGV;

for my $own ('127.0.0.2', '127.0.0.3') {
    my $replica = IO::Socket::INET->new(LocalAddr => "$own:8000", Listen => 99);
    next if fork;
    while (my $router = $replica->accept) {
        note 'accepted', $own;
        next if fork;
        while (sysread $router, my $request, 9999) {
            select undef, undef, undef, 0.05;
            syswrite $router, 'HTTP/1.1 ' . (-e '/tmp/ill' ? 500 : 200) . " \r\nContent-Length: 9\r\n\r\n$own";
        }
        exit;
    }
}

my $dns = IO::Socket::INET->new(LocalAddr => '127.0.0.11:53', Proto => 'udp');
while ($dns->recv(my $query, 999)) {
    my ($id, $question) = $query =~ /^(..).{10}([^\0]+\0....)/s;
    my $address = $question =~ /\0\0\x01..$/s ? inet_aton(`cat /tmp/address` =~ s/\n//r) : '';
    my $record = $address && pack 'nnnNn/a', 0xc00c, 1, 1, 600, $address;
    $dns->send($id . pack('n5', 0x8180, 1, !!$record, 0, 0) . $question . $record);
}
