using Chorus.PlatformCheck;

if (args is not [var servers])
{
    Console.Error.WriteLine("usage: Chorus.PlatformCheck SERVERS (the client addresses of a Kvstore cluster)");
    return 2;
}

await LibraryChecks.A_client_writes_reads_and_follows_the_changes(servers);
await LibraryChecks.A_test_cluster_survives_the_loss_of_its_leader();
SystemChecks.A_poller_times_out_and_is_woken();
SystemChecks.A_socket_refuses_a_port_that_is_in_use();
SystemChecks.An_open_file_can_be_renamed_removed_and_created_again();
SystemChecks.A_file_is_replaced_once_its_reader_has_closed_it();
SystemChecks.A_directory_is_synced_and_has_free_space();
Console.WriteLine("all checks passed");
return 0;
